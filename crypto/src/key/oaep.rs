//! RSA-OAEP with all the parameters of RFC 8017, as KMIP clients can choose them.

use model_types::{Family, HashFunction};
use serde::{Deserialize, Serialize};

use super::rsa_ffi::RsaHandle;
use super::{Key, PublicKey};
use crate::{CryptoError, CryptographicFailure, SecretBytes};

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct OaepOptions {
    pub hash: HashFunction,
    /// The hash function of MGF1.
    pub mask_hash: HashFunction,
    pub label: Vec<u8>,
}

impl PublicKey {
    pub fn encrypt_oaep_with(
        &self,
        options: &OaepOptions,
        plaintext: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        if self.algorithm.family() != Family::Rsa {
            return Err(self.unsupported("encrypt with RSA-OAEP"));
        }
        let key = RsaHandle::public(self.raw()).ok_or(CryptoError::Malformed("the public key"))?;
        let max = key.size() - 2 * options.hash.bytes() - 2;
        if plaintext.len() > max {
            return Err(CryptoError::TooLong { what: "the plaintext", got: plaintext.len(), max });
        }
        key.encrypt(options, plaintext).ok_or(CryptoError::Library("encrypt"))
    }
}

impl Key {
    pub fn decrypt_oaep_with(
        &self,
        options: &OaepOptions,
        ciphertext: &[u8],
    ) -> Result<SecretBytes, CryptographicFailure> {
        self.rsa_handle()
            .and_then(|key| key.decrypt(options, ciphertext))
            .ok_or(CryptographicFailure)
    }
}
