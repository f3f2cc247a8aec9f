//! Recovery kits. A kit is an RSA key pair, generated offline, to which every KEK is also wrapped.
//! Its private key is split among N people, any M of whom can recover it.
//!
//! A random secret is split with Shamir's scheme and encrypts the private key with AES-256-GCM. The
//! kit ID, threshold and share count are authenticated, so mismatched shares are detected and never
//! yield a wrong key. A separate checksum detects typing errors.
//!
//! A machine that combines M shares temporarily holds the key to every KEK wrapped to the kit.

mod label;
pub(crate) mod shamir;
mod share;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::shamir::Point;
use crate::kek_wrap::{self, PrivateKey};
use crate::{CryptoError, CryptographicFailure, SecretBytes, canary, cipher::gcm, stack};
use share::SECRET_LEN;

pub use label::{KitError, KitLabel, SHARES_MAX};
pub use share::KitShare;

/// The maximum length of a recovery kit's name, in bytes.
pub const NAME_MAX: usize = 64;

/// The complete private key of a recovery kit, held in memory.
#[derive(Debug)]
pub struct KitPrivateKey {
    id: [u8; 16],
    key: PrivateKey,
}

impl KitPrivateKey {
    /// Generates a recovery kit with a random ID and a new RSA-3072 key.
    pub fn generate() -> Result<Self, CryptoError> {
        let mut id = [0; 16];
        crate::random(&mut id)?;
        Ok(Self { id, key: PrivateKey::generate()? })
    }

    pub fn id(&self) -> [u8; 16] {
        self.id
    }

    /// Returns the recovery kit's RSA public key as a `SubjectPublicKeyInfo`. Once operators have
    /// signed it, the cluster wraps its KEKs to this key.
    pub fn public(&self) -> &[u8] {
        self.key.public()
    }

    /// Splits the recovery kit's private key into Shamir shares, any `threshold` of which can
    /// reconstruct it.
    pub fn split(
        &self,
        name: &str,
        threshold: u8,
        shares: u8,
    ) -> Result<Vec<KitShare>, CryptoError> {
        let is_valid_name =
            !name.is_empty() && name.trim() == name && !name.contains(char::is_control);
        if !is_valid_name || name.len() > NAME_MAX {
            return Err(CryptoError::Malformed("the kit's name"));
        }
        if shares > SHARES_MAX {
            let got = shares.into();
            let max = SHARES_MAX.into();
            return Err(CryptoError::TooLong { what: "the kit (in shares)", got, max });
        }
        let label = KitLabel { id: self.id, name: name.to_owned(), threshold, shares };
        let secret = SecretBytes::random(SECRET_LEN)?;
        let sealed = gcm::seal(&secret, &label.aad(), self.key.pkcs8())?;
        let points = shamir::split(&secret, threshold, shares)?;
        let share = |point| KitShare { label: label.clone(), point, sealed: sealed.clone() };
        Ok(points.into_iter().map(share).collect())
    }

    /// Reconstructs a recovery kit's private key from its Shamir shares. Duplicate shares count
    /// once.
    pub fn combine(shares: &[KitShare]) -> Result<Self, KitError> {
        let first = shares.first().ok_or(KitError::TooFew { needed: 1, found: 0 })?;
        let mut distinct = BTreeMap::new();
        for share in shares {
            if share.label != first.label || share.sealed != first.sealed {
                let expected = first.label.to_string();
                let found = share.label.to_string();
                return Err(KitError::Mixed { expected, found });
            }
            if let Some(other) = distinct.insert(share.point.x, share)
                && !other.point.y.ct_eq(&share.point.y)
            {
                return Err(KitError::ConflictingShares(share.point.x));
            }
        }
        let needed = first.label.threshold;
        if distinct.len() < usize::from(needed) {
            return Err(KitError::TooFew { needed, found: distinct.len() });
        }
        // Use exactly the threshold number of shares, since more add no information.
        let chosen: Vec<&Point> =
            distinct.values().take(needed.into()).map(|share| &share.point).collect();
        let secret = shamir::combine(&chosen);
        let pkcs8 = gcm::open(&secret, &first.label.aad(), &first.sealed)
            .map_err(|CryptographicFailure| KitError::DecryptionFailed)?;
        Ok(Self { id: first.label.id, key: PrivateKey::from_pkcs8(pkcs8)? })
    }

    /// Unwraps a KEK with this recovery kit's private key, and wraps it to `recipient`, the RSA
    /// public key of a node's HSM. The plaintext KEK is briefly in memory and then zeroized.
    pub fn rewrap(&self, escrowed: &[u8], recipient: &[u8]) -> Result<Vec<u8>, KitError> {
        stack::erase_after(|| {
            let kek = self.key.open(escrowed).map_err(|CryptographicFailure| KitError::WrongKit)?;
            Ok(kek_wrap::wrap(recipient, &kek)?)
        })
    }

    /// Returns those of the wrapped `copies` of a KEK that pass [`Self::check`]. Fails if none does.
    pub fn intact_copies(
        &self,
        mut copies: Vec<Vec<u8>>,
        kek: &[u8; 16],
        canary: &[u8],
    ) -> Result<Vec<Vec<u8>>, KitError> {
        copies.retain(|copy| self.check(copy, kek, canary).is_ok());
        if copies.is_empty() { Err(KitError::WrongKit) } else { Ok(copies) }
    }

    /// Checks that this recovery kit can unwrap the KEK in `escrowed`, and that the KEK decrypts
    /// the known test ciphertext `canary`. Used to rehearse disaster recovery.
    pub fn check(&self, escrowed: &[u8], kek: &[u8; 16], canary: &[u8]) -> Result<(), KitError> {
        stack::erase_after(|| canary::check(&self.key.open(escrowed)?, kek, canary))
            .map_err(|CryptographicFailure| KitError::WrongKit)
    }
}
