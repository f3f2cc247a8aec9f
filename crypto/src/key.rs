//! Cryptographic operations on users' keys, for every supported algorithm.
//!
//! This module does not check a key's purpose, state or owner. Symmetric encryption is in
//! [`crate::envelope`].

mod agreement;
mod common;
mod digest_signing;
mod ecdsa;
mod ed25519;
pub mod file;
mod identifier;
mod jwk;
mod material;
mod mldsa;
mod mlkem;
mod oaep;
mod pkcs8;
mod public;
mod public_operations;
mod rsa;
mod rsa_ffi;
mod signing_input;
mod symmetric;
#[cfg(test)]
pub(crate) mod tests;
mod token_signature;
mod vault;
mod wrap;
mod xwing;

use std::fmt;
use std::sync::{Arc, OnceLock};

use aws_lc_rs::hmac;
use model_types::{Algorithm, Encoding, Family, Scheme};

use self::common::{DAMAGED, lookup, secret};
pub use self::digest_signing::DigestInput;
pub use self::ecdsa::is_der_signature;
pub(crate) use self::identifier::identifier;
pub use self::oaep::OaepOptions;
pub use self::public::{PublicKey, spki_from_pem};
pub use self::signing_input::SigningInput;
pub use self::token_signature::{PendingSignature, TokenInput, TokenMechanism};
use crate::{CryptoError, CryptographicFailure, LockedMemory, SecretBytes};

/// A symmetric or private key.
///
/// Keys are stored in their most compact form: raw symmetric bytes, a full-length big-endian
/// scalar, a seed, or PKCS#1 DER for RSA. The first operation parses the key and caches the result.
/// That cached copy is on the ordinary heap, even if the stored form is in locked memory.
pub struct Key {
    algorithm: Algorithm,
    stored: SecretBytes,
    expanded: OnceLock<Option<ParsedKey>>,
    /// Set if the key was migrated from Vault.
    vault: Option<Box<vault::VaultParameters>>,
}

/// A key parsed into the type that its cryptographic library uses. The variants are boxed to keep
/// `Key` small, since most keys in the cache never need this parsed form.
enum ParsedKey {
    Hmac(Box<hmac::Key>),
    Rsa(Box<rsa::RsaKey>),
    Ecdsa(Box<ecdsa::EcdsaKey>),
    Ed25519(Box<ed25519::Ed25519Key>),
    Agreement(Box<agreement::AgreementKey>),
    MlDsa(Box<mldsa::MlDsaKey>),
    MlKem(Box<mlkem::MlKemKey>),
    XWing(Box<xwing::XWingKey>),
}

impl Key {
    /// Creates a key from its stored bytes without validating them. If they are corrupt, operations
    /// on the key fail.
    pub fn new(algorithm: Algorithm, stored: SecretBytes) -> Self {
        Self { algorithm, stored, expanded: OnceLock::new(), vault: None }
    }

    /// Generates a key. RSA can take seconds, so call this only where blocking is allowed.
    pub fn generate(algorithm: Algorithm) -> Result<Self, CryptoError> {
        let stored = match (algorithm.family(), ecdsa::Curve::for_algorithm(algorithm)) {
            (Family::Rsa, _) => rsa::generate(algorithm),
            (_, Some(curve)) => curve.generate(),
            (_, None) => Some(SecretBytes::random(algorithm.material().bytes.into())?),
        };
        Ok(Self::new(algorithm, stored.ok_or(CryptoError::Library("generate a key"))?))
    }

    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// Returns the key material in its compact storage form.
    pub fn stored(&self) -> &SecretBytes {
        &self.stored
    }

    /// Returns the bytes to wrap. For a migrated key, these are what [`Self::from_migrated`] takes.
    pub fn into_stored(self) -> SecretBytes {
        self.migrated_form().unwrap_or(self.stored)
    }

    /// Moves the key material into locked memory. Returns the key unchanged as `Err` if there is no room.
    pub fn lock_in(self, pool: &Arc<LockedMemory>) -> Result<Self, Self> {
        match self.stored.lock_in(pool) {
            Ok(stored) => Ok(Self { stored, ..self }),
            Err(stored) => Err(Self { stored, ..self }),
        }
    }

    /// Returns the public key. Fails for a symmetric or corrupt key.
    pub fn public(&self) -> Result<PublicKey, CryptoError> {
        let raw = match self.expanded(self.algorithm.has_public_key(), "have a public key")? {
            ParsedKey::Rsa(key) => key.public(),
            ParsedKey::Ecdsa(key) => key.public(),
            ParsedKey::Ed25519(key) => key.public(),
            ParsedKey::Agreement(key) => key.public(),
            ParsedKey::MlDsa(key) => key.public(),
            ParsedKey::MlKem(key) => key.public(),
            ParsedKey::XWing(key) => key.public(),
            ParsedKey::Hmac(_) => return Err(DAMAGED),
        };
        Ok(PublicKey::new(self.algorithm, raw.to_vec()))
    }

    /// Signs a message or digest. `encoding` affects only ECDSA, and `Jws` is the same as `Raw`.
    pub fn sign(
        &self,
        scheme: Scheme,
        input: SigningInput<'_>,
        context: &[u8],
        encoding: Encoding,
    ) -> Result<Vec<u8>, CryptoError> {
        let is_supported = input.is_supported(self.algorithm, scheme, context);
        let signature = match self.expanded(is_supported, "sign this input with this scheme")? {
            ParsedKey::Rsa(key) => key.sign(scheme, input),
            ParsedKey::Ecdsa(key) => key.sign(scheme, input, encoding),
            ParsedKey::Ed25519(key) => key.sign(scheme, input, context),
            ParsedKey::MlDsa(key) => key.sign(&self.stored, input, context),
            ParsedKey::Hmac(_)
            | ParsedKey::Agreement(_)
            | ParsedKey::MlKem(_)
            | ParsedKey::XWing(_) => None,
        };
        signature.ok_or(CryptoError::Library("sign"))
    }

    /// Computes the full-length HMAC of `message`. Fails if this is not an HMAC key.
    pub fn mac(&self, message: &[u8]) -> Result<Vec<u8>, CryptoError> {
        let is_hmac = self.algorithm.family() == Family::Hmac;
        let ParsedKey::Hmac(key) = self.expanded(is_hmac, "make a MAC")? else {
            return Err(DAMAGED);
        };
        Ok(hmac::sign(key, message).as_ref().to_vec())
    }

    /// Verifies a MAC in constant time. Truncated MACs are rejected.
    #[must_use]
    pub fn verify_mac(&self, message: &[u8], mac: &[u8]) -> bool {
        matches!(self.expand(), Some(ParsedKey::Hmac(key)) if hmac::verify(key, message, mac).is_ok())
    }

    /// Computes an HMAC with this symmetric key and the hash function of the HMAC `algorithm`.
    pub fn mac_as(&self, algorithm: Algorithm, message: &[u8]) -> Result<Vec<u8>, CryptoError> {
        let key = self.stored.expose(|key| symmetric::hmac_key(algorithm, key));
        let key = key.ok_or(CryptoError::Unsupported { algorithm, operation: "make a MAC" })?;
        Ok(hmac::sign(&key, message).as_ref().to_vec())
    }

    /// Decrypts an RSA-OAEP ciphertext that has an empty label.
    pub fn decrypt_oaep(
        &self,
        scheme: Scheme,
        ciphertext: &[u8],
    ) -> Result<SecretBytes, CryptographicFailure> {
        let Some(ParsedKey::Rsa(key)) = self.expand() else { return Err(CryptographicFailure) };
        key.decrypt(&self.stored, scheme, ciphertext).ok_or(CryptographicFailure)
    }

    /// Computes the ECDH shared secret with a raw or SPKI DER public key. No KDF is applied.
    pub fn agree(&self, peer: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        let Some(ParsedKey::Agreement(key)) = self.expand() else {
            return Err(CryptographicFailure);
        };
        let unpacked = PublicKey::from_spki(self.algorithm, peer);
        key.agree(unpacked.as_ref().map_or(peer, PublicKey::raw)).ok_or(CryptographicFailure)
    }

    /// Decapsulates a shared secret. Success does not authenticate the ciphertext: a wrong one of
    /// the right length yields an unrelated secret.
    pub fn decapsulate(&self, ciphertext: &[u8]) -> Result<SecretBytes, CryptographicFailure> {
        let shared = match self.expand().ok_or(CryptographicFailure)? {
            ParsedKey::MlKem(key) => key.decapsulate(ciphertext),
            ParsedKey::XWing(key) => key.decapsulate(ciphertext),
            ParsedKey::Hmac(_)
            | ParsedKey::Rsa(_)
            | ParsedKey::Ecdsa(_)
            | ParsedKey::Ed25519(_)
            | ParsedKey::Agreement(_)
            | ParsedKey::MlDsa(_) => None,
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

    /// Returns the parsed key, with distinct errors for an unsupported operation and a corrupt key.
    fn expanded(
        &self,
        supported: bool,
        operation: &'static str,
    ) -> Result<&ParsedKey, CryptoError> {
        if !supported {
            return Err(CryptoError::Unsupported { algorithm: self.algorithm, operation });
        }
        self.expand().ok_or(DAMAGED)
    }

    fn rsa_handle(&self) -> Option<&rsa_ffi::RsaHandle> {
        let ParsedKey::Rsa(key) = self.expand()? else { return None };
        key.handle(&self.stored)
    }

    fn expand(&self) -> Option<&ParsedKey> {
        let expand = || self.stored.expose(|stored| ParsedKey::new(self.algorithm, stored));
        self.expanded.get_or_init(expand).as_ref()
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

impl ParsedKey {
    fn new(algorithm: Algorithm, stored: &[u8]) -> Option<Self> {
        Some(match algorithm.family() {
            Family::Aead | Family::KeyWrap | Family::RawAes | Family::Opaque => return None,
            Family::Hmac => Self::Hmac(symmetric::hmac_key(algorithm, stored)?.into()),
            Family::Rsa => Self::Rsa(rsa::RsaKey::new(algorithm, stored)?.into()),
            Family::Ecdsa => Self::Ecdsa(ecdsa::EcdsaKey::new(algorithm, stored)?.into()),
            Family::EdDsa => Self::Ed25519(ed25519::Ed25519Key::new(stored)?.into()),
            Family::Ecdh => {
                Self::Agreement(agreement::AgreementKey::new(algorithm, stored)?.into())
            }
            Family::MlDsa => Self::MlDsa(mldsa::MlDsaKey::new(algorithm, stored)?.into()),
            Family::Kem if algorithm == Algorithm::XWing => {
                Self::XWing(xwing::XWingKey::new(stored)?.into())
            }
            Family::Kem => Self::MlKem(mlkem::MlKemKey::new(algorithm, stored)?.into()),
        })
    }
}
