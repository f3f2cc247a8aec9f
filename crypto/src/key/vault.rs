//! Keys that were migrated from Vault, and the HMAC key that every version has in Vault's API.
//!
//! A migrated version is wrapped in this form, which must never change:
//!
//! ```text
//! KDF u8 | convergent version u8 | length of the HMAC key u8 | HMAC key | key material
//! ```

use aws_lc_rs::hmac;
use model_types::{Algorithm, Family};
use zeroize::Zeroizing;

use super::{Key, secret, symmetric};
use crate::envelope::encrypt_with;
use crate::{CryptoError, CryptographicFailure, Header, SecretBytes};

/// The HKDF `info` for the HMAC key of a version that did not come from Vault.
const MAC_KEY_LABEL: &[u8] = b"strongroom/hmac/1";
const MAC_KEY_BYTES: usize = 32;
/// Vault's numbers for its key derivation functions.
const KDF_COUNTER: u8 = 0;
const KDF_HKDF: u8 = 1;

/// What Vault stores with a key version besides its material.
pub(super) struct VaultParameters {
    pub(super) kdf: u8,
    /// How a convergent key computes nonces: 2 or 3. Other keys have 0.
    pub(super) convergent_version: u8,
    /// Empty for an HMAC key, and for a version that is older than Vault's HMAC support.
    pub(super) mac_key: SecretBytes,
}

impl VaultParameters {
    pub(super) fn pack(&self, material: &SecretBytes) -> Option<SecretBytes> {
        let head = [self.kdf, self.convergent_version, self.mac_key.len().try_into().ok()?];
        let packed = self.mac_key.expose(|mac| material.expose(|key| [&head, mac, key].concat()));
        Some(SecretBytes::from_zeroizing(packed.into()))
    }

    fn unpack(packed: &SecretBytes) -> Result<(Box<Self>, SecretBytes), CryptographicFailure> {
        let unpacked = packed.expose(|packed| {
            let (&[kdf, convergent_version, length], rest) = packed.split_first_chunk()?;
            let (mac_key, material) = rest.split_at_checked(length.into())?;
            let parameters = Self { kdf, convergent_version, mac_key: secret(mac_key) };
            matches!((kdf, convergent_version), (KDF_COUNTER, 0 | 2) | (KDF_HKDF, 0 | 2 | 3))
                .then(|| (parameters.into(), secret(material)))
        });
        unpacked.ok_or(CryptographicFailure)
    }
}

impl Key {
    /// Creates a migrated key from its stored bytes, without validating the material.
    pub fn from_migrated(
        algorithm: Algorithm,
        stored: &SecretBytes,
    ) -> Result<Self, CryptographicFailure> {
        let (parameters, material) = VaultParameters::unpack(stored)?;
        Ok(Self { vault: Some(parameters), ..Self::new(algorithm, material) })
    }

    /// Like [`Self::from_migrated`], for material in a form that [`Self::import`] validates.
    pub fn import_migrated(
        algorithm: Algorithm,
        packed: &SecretBytes,
    ) -> Result<Self, CryptographicFailure> {
        let (parameters, material) = VaultParameters::unpack(packed)?;
        Ok(Self { vault: Some(parameters), ..Self::import(algorithm, &material)? })
    }

    /// Returns the stored bytes of a migrated key, or `None` for any other key.
    pub fn migrated_form(&self) -> Option<SecretBytes> {
        self.vault.as_ref()?.pack(&self.stored)
    }

    /// Returns the key for HMACs in Vault's API, or `None` if Vault had none for this version.
    pub fn transit_mac_key(&self) -> Option<SecretBytes> {
        match &self.vault {
            _ if self.algorithm.family() == Family::Hmac => Some(self.stored.expose(secret)),
            Some(vault) => Some(vault.mac_key.expose(secret)).filter(|key| !key.is_empty()),
            None => symmetric::derive(&self.stored, MAC_KEY_LABEL, MAC_KEY_BYTES).ok(),
        }
    }

    /// Derives the key of a context as Vault does.
    pub fn derive_as_vault(&self, context: &[u8]) -> Result<SecretBytes, CryptoError> {
        self.vault_kdf(context, self.stored.len())
    }

    /// Encrypts with a migrated convergent key. Vault computes the nonce from the plaintext alone, so
    /// there must be no AAD: one nonce with two AADs would reveal the authentication key.
    pub fn encrypt_convergent_migrated(
        &self,
        header: Header,
        context: &[u8],
        plaintext: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        let length = self.stored.len();
        let nonce_key = match self.vault.as_ref().map(|it| it.convergent_version) {
            Some(2) => hmac::Key::new(hmac::HMAC_SHA256, context),
            Some(3) => self
                .vault_kdf(context, length + MAC_KEY_BYTES)?
                .expose(|both| hmac::Key::new(hmac::HMAC_SHA256, &both[length..])),
            Some(_) | None => return Err(super::DAMAGED),
        };
        let nonce = hmac::sign(&nonce_key, plaintext);
        let nonce = &nonce.as_ref()[..header.suite.nonce_len()];
        encrypt_with(header, &self.derive_as_vault(context)?, nonce, &[], plaintext)
    }

    fn vault_kdf(&self, context: &[u8], bytes: usize) -> Result<SecretBytes, CryptoError> {
        if self.vault.as_ref().is_some_and(|vault| vault.kdf == KDF_COUNTER) {
            // One round of NIST SP 800-108, counted from 0, for an output of 256 bits.
            let input = [&0_u32.to_be_bytes(), context, &256_u32.to_be_bytes()].concat();
            let key = self.stored.expose(|key| hmac::Key::new(hmac::HMAC_SHA256, key));
            return hmac::sign(&key, &input)
                .as_ref()
                .get(..bytes)
                .map(secret)
                .ok_or(super::DAMAGED);
        }
        if self.algorithm != Algorithm::Ed25519 {
            return symmetric::derive(&self.stored, context, bytes);
        }
        // Go's Ed25519 private key is the seed followed by the public key.
        let public = self.public()?;
        let private = self.stored.expose(|seed| Zeroizing::new([seed, public.raw()].concat()));
        symmetric::derive(&SecretBytes::from_zeroizing(private), context, bytes)
    }
}
