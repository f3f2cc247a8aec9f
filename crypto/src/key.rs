//! The keys of callers, of every algorithm in the catalogue, and what they can do.
//!
//! Nothing here knows a key's purpose, state or owner: it does whatever its algorithm can.
//! Symmetric encryption is in [`crate::envelope`].

mod agreement;
mod common;
mod ecdsa;
mod ed25519;
pub mod file;
mod identifier;
mod jwk;
mod material;
mod mldsa;
mod mlkem;
mod pkcs8;
mod public;
mod public_use;
mod rsa;
mod signed;
mod symmetric;
#[cfg(test)]
pub(crate) mod tests;
mod wrap;
mod xwing;

use std::fmt;
use std::sync::OnceLock;

use aws_lc_rs::hmac;
use model_types::{Algorithm, Encoding, Family, Scheme};

use self::common::{DAMAGED, row, secret};
pub(crate) use self::identifier::identifier;
pub use self::public::{PublicKey, spki_of_pem};
pub use self::signed::Signed;
use crate::{CryptoError, CryptographicFailure, SecretBytes};

/// A secret or private key.
///
/// Its stored form is the smallest: the bytes of a symmetric key, the big-endian scalar of a curve
/// at full length, a seed, or PKCS#1 DER for RSA. The first use expands it, and the result is kept.
/// That result is on the libraries' heap, also where the stored form is in a vault.
pub struct Key {
    algorithm: Algorithm,
    stored: SecretBytes,
    expanded: OnceLock<Option<Expanded>>,
}

/// Boxed, because most keys in a cache are never expanded.
enum Expanded {
    Hmac(Box<hmac::Key>),
    Rsa(Box<rsa::Private>),
    Ecdsa(Box<ecdsa::Private>),
    Ed25519(Box<ed25519::Private>),
    Agreement(Box<agreement::Private>),
    MlDsa(Box<mldsa::Private>),
    MlKem(Box<mlkem::Private>),
    XWing(Box<xwing::Private>),
}

impl Key {
    /// Takes the stored form, unchecked: if it is damaged, its uses fail.
    pub fn new(algorithm: Algorithm, stored: SecretBytes) -> Self {
        Self { algorithm, stored, expanded: OnceLock::new() }
    }

    /// For RSA this takes up to seconds: call it where blocking is allowed.
    pub fn generate(algorithm: Algorithm) -> Result<Self, CryptoError> {
        let stored = match (algorithm.family(), ecdsa::Curve::of(algorithm)) {
            (Family::Rsa, _) => rsa::generate(algorithm),
            (_, Some(curve)) => curve.generate(),
            (_, None) => Some(SecretBytes::random(algorithm.material().bytes.into())?),
        };
        Ok(Self::new(algorithm, stored.ok_or(CryptoError::Library("generate a key"))?))
    }

    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub fn stored(&self) -> &SecretBytes {
        &self.stored
    }

    pub fn into_stored(self) -> SecretBytes {
        self.stored
    }

    pub fn public(&self) -> Result<PublicKey, CryptoError> {
        let raw = match self.expanded(self.algorithm.has_public_key(), "have a public key")? {
            Expanded::Rsa(key) => key.public(),
            Expanded::Ecdsa(key) => key.public(),
            Expanded::Ed25519(key) => key.public(),
            Expanded::Agreement(key) => key.public(),
            Expanded::MlDsa(key) => key.public(),
            Expanded::MlKem(key) => key.public(),
            Expanded::XWing(key) => key.public(),
            Expanded::Hmac(_) => return Err(DAMAGED),
        };
        Ok(PublicKey::new(self.algorithm, raw.to_vec()))
    }

    /// Only ECDSA looks at the encoding. `Jws` gives the same bytes as `Raw`.
    pub fn sign(
        &self,
        scheme: Scheme,
        signed: Signed<'_>,
        context: &[u8],
        encoding: Encoding,
    ) -> Result<Vec<u8>, CryptoError> {
        let fits = signed.fits(self.algorithm, scheme, context);
        let signature = match self.expanded(fits, "sign this input with this scheme")? {
            Expanded::Rsa(key) => key.sign(scheme, signed),
            Expanded::Ecdsa(key) => key.sign(scheme, signed, encoding),
            Expanded::Ed25519(key) => key.sign(scheme, signed, context),
            Expanded::MlDsa(key) => key.sign(&self.stored, signed, context),
            Expanded::Hmac(_)
            | Expanded::Agreement(_)
            | Expanded::MlKem(_)
            | Expanded::XWing(_) => None,
        };
        signature.ok_or(CryptoError::Library("sign"))
    }

    pub fn mac(&self, message: &[u8]) -> Result<Vec<u8>, CryptoError> {
        let is_hmac = self.algorithm.family() == Family::Hmac;
        let Expanded::Hmac(key) = self.expanded(is_hmac, "make a MAC")? else {
            return Err(DAMAGED);
        };
        Ok(hmac::sign(key, message).as_ref().to_vec())
    }

    /// Compares in constant time. A truncated MAC is not valid.
    #[must_use]
    pub fn verify_mac(&self, message: &[u8], mac: &[u8]) -> bool {
        matches!(self.expand(), Some(Expanded::Hmac(key)) if hmac::verify(key, message, mac).is_ok())
    }

    pub fn decrypt_oaep(
        &self,
        scheme: Scheme,
        ciphertext: &[u8],
    ) -> Result<SecretBytes, CryptographicFailure> {
        let Some(Expanded::Rsa(key)) = self.expand() else { return Err(CryptographicFailure) };
        key.decrypt(&self.stored, scheme, ciphertext).ok_or(CryptographicFailure)
    }

    /// The shared secret with a public key, raw or as SPKI DER. It has not been through a KDF.
    pub fn agree(&self, peer: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        let Some(Expanded::Agreement(key)) = self.expand() else {
            return Err(CryptographicFailure);
        };
        let unpacked = PublicKey::from_spki(self.algorithm, peer);
        key.agree(unpacked.as_ref().map_or(peer, PublicKey::raw)).ok_or(CryptographicFailure)
    }

    /// Success proves nothing: a wrong ciphertext of the right length gives an unrelated secret.
    pub fn decapsulate(&self, ciphertext: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        let shared = match self.expand().ok_or(CryptographicFailure)? {
            Expanded::MlKem(key) => key.decapsulate(ciphertext),
            Expanded::XWing(key) => key.decapsulate(ciphertext),
            Expanded::Hmac(_)
            | Expanded::Rsa(_)
            | Expanded::Ecdsa(_)
            | Expanded::Ed25519(_)
            | Expanded::Agreement(_)
            | Expanded::MlDsa(_) => None,
        };
        shared.ok_or(CryptographicFailure)
    }

    /// HKDF-SHA-256 (RFC 5869) without a salt, with the context as its `info`.
    pub fn derive(&self, context: &[u8], bytes: usize) -> Result<SecretBytes, CryptoError> {
        if self.algorithm.has_public_key() {
            return Err(CryptoError::Unsupported {
                algorithm: self.algorithm,
                operation: "derive",
            });
        }
        symmetric::derive(&self.stored, context, bytes)
    }

    /// Tells an operation that the algorithm does not have from a damaged key.
    fn expanded(&self, supported: bool, operation: &'static str) -> Result<&Expanded, CryptoError> {
        if !supported {
            return Err(CryptoError::Unsupported { algorithm: self.algorithm, operation });
        }
        self.expand().ok_or(DAMAGED)
    }

    fn expand(&self) -> Option<&Expanded> {
        let expand = || self.stored.expose(|stored| Expanded::new(self.algorithm, stored));
        self.expanded.get_or_init(expand).as_ref()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

impl Expanded {
    fn new(algorithm: Algorithm, stored: &[u8]) -> Option<Self> {
        Some(match algorithm.family() {
            Family::Aead | Family::KeyWrap => return None,
            Family::Hmac => Self::Hmac(symmetric::hmac_key(algorithm, stored)?.into()),
            Family::Rsa => Self::Rsa(rsa::Private::new(algorithm, stored)?.into()),
            Family::Ecdsa => Self::Ecdsa(ecdsa::Private::new(algorithm, stored)?.into()),
            Family::EdDsa => Self::Ed25519(ed25519::Private::new(stored)?.into()),
            Family::Ecdh => Self::Agreement(agreement::Private::new(algorithm, stored)?.into()),
            Family::MlDsa => Self::MlDsa(mldsa::Private::new(algorithm, stored)?.into()),
            Family::Kem if algorithm == Algorithm::XWing => {
                Self::XWing(xwing::Private::new(stored)?.into())
            }
            Family::Kem => Self::MlKem(mlkem::Private::new(algorithm, stored)?.into()),
        })
    }
}
