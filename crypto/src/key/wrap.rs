//! Wraps and unwraps external key material in interoperable formats.

use model_types::{Algorithm, HashFunction, Scheme};

use super::{Key, PublicKey, rsa, symmetric};
use crate::{CryptoError, CryptographicFailure, SecretBytes, seal};

const OPERATION: &str = "wrap with this scheme";
/// The length of the ephemeral AES key in the `rsa-aes-kwp` scheme.
const AES_BYTES: usize = 32;

impl Key {
    /// Wraps `material` under this key. `info` is used only by HPKE.
    pub fn wrap(
        &self,
        scheme: Scheme,
        info: &[u8],
        material: &SecretBytes,
    ) -> Result<Vec<u8>, CryptoError> {
        if !self.algorithm.wrapping_schemes().contains(&scheme) {
            Err(CryptoError::Unsupported { algorithm: self.algorithm, operation: OPERATION })
        } else if scheme == Scheme::AesKwp {
            symmetric::wrap(&self.stored, material)
        } else {
            self.public()?.wrap(scheme, info, material)
        }
    }

    /// Unwraps key material that was wrapped under this key. `info` is used only by HPKE.
    pub fn unwrap(
        &self,
        scheme: Scheme,
        info: &[u8],
        wrapped: &[u8],
    ) -> Result<SecretBytes, CryptographicFailure> {
        if !self.algorithm.wrapping_schemes().contains(&scheme) {
            Err(CryptographicFailure)
        } else if scheme == Scheme::AesKwp {
            symmetric::unwrap(&self.stored, wrapped).ok_or(CryptographicFailure)
        } else if scheme == Scheme::HpkeX25519 {
            seal::open(self, info, wrapped)
        } else if scheme == Scheme::RsaAesKwp {
            self.unwrap_rsa_aes(HashFunction::Sha256, wrapped).ok_or(CryptographicFailure)
        } else if scheme == Scheme::RsaAesKwpSha1 {
            self.unwrap_rsa_aes(HashFunction::Sha1, wrapped).ok_or(CryptographicFailure)
        } else {
            self.decrypt_oaep(scheme, wrapped)
        }
    }

    /// Unwraps like [`Scheme::RsaAesKwp`], with any hash function for RSA-OAEP.
    pub fn unwrap_rsa_aes(&self, hash: HashFunction, wrapped: &[u8]) -> Option<SecretBytes> {
        let (block, wrapped) = wrapped.split_at_checked(self.algorithm.material().bytes.into())?;
        let options = super::OaepOptions { hash, mask_hash: hash, label: Vec::new() };
        let aes = self.decrypt_oaep_with(&options, block).ok()?;
        symmetric::unwrap(Some(&aes).filter(|aes| aes.len() == AES_BYTES)?, wrapped)
    }
}

impl PublicKey {
    /// Wraps `material` to this public key. `info` is used only by HPKE.
    pub fn wrap(
        &self,
        scheme: Scheme,
        info: &[u8],
        material: &SecretBytes,
    ) -> Result<Vec<u8>, CryptoError> {
        let uses_sha1 = matches!(scheme, Scheme::RsaOaepSha1 | Scheme::RsaAesKwpSha1);
        let padding = if uses_sha1 { Scheme::RsaOaepSha1 } else { Scheme::RsaOaepSha256 };
        let oaep = |secret: &[u8]| rsa::encrypt(self, padding, "the key material", secret);
        if !self.algorithm.wrapping_schemes().contains(&scheme) {
            Err(self.unsupported(OPERATION))
        } else if self.algorithm == Algorithm::X25519 {
            material.expose(|material| seal::seal(self.raw(), info, material))
        } else if matches!(scheme, Scheme::RsaAesKwp | Scheme::RsaAesKwpSha1) {
            let aes = SecretBytes::random(AES_BYTES)?;
            Ok([aes.expose(oaep)?, symmetric::wrap(&aes, material)?].concat())
        } else {
            material.expose(oaep)
        }
    }
}
