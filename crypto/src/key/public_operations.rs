//! Operations that need only a public key: verify, encrypt and encapsulate.

use model_types::{Algorithm, Encoding, Family, Scheme};

use super::{PublicKey, SigningInput, ecdsa, ed25519, mldsa, mlkem, rsa, xwing};
use crate::{CryptoError, SecretBytes};

impl PublicKey {
    /// Verifies a signature. `encoding` affects only ECDSA, and `Jws` is the same as `Raw`.
    #[must_use]
    pub fn verify(
        &self,
        scheme: Scheme,
        input: SigningInput<'_>,
        context: &[u8],
        encoding: Encoding,
        signature: &[u8],
    ) -> bool {
        if !input.is_supported(self.algorithm, scheme, context) {
            return false;
        }
        let verified = match self.algorithm.family() {
            Family::Rsa => rsa::verify(self.raw(), scheme, input, signature),
            Family::Ecdsa => ecdsa::verify(self, scheme, input, encoding, signature),
            Family::EdDsa => ed25519::verify(self.raw(), scheme, input, context, signature),
            Family::MlDsa => mldsa::verify(self, input, context, signature),
            Family::Aead
            | Family::KeyWrap
            | Family::Hmac
            | Family::Ecdh
            | Family::Kem
            | Family::RawAes
            | Family::Opaque => None,
        };
        verified.is_some()
    }

    /// Encrypts `plaintext` with RSA-OAEP and an empty label.
    pub fn encrypt_oaep(&self, scheme: Scheme, plaintext: &[u8]) -> Result<Vec<u8>, CryptoError> {
        rsa::encrypt(self, scheme, "the plaintext", plaintext)
    }

    /// Returns a fresh shared secret and the ciphertext that encapsulates it.
    pub fn encapsulate(&self) -> Result<(SecretBytes, Vec<u8>), CryptoError> {
        if self.algorithm.family() != Family::Kem {
            return Err(self.unsupported("encapsulate"));
        }
        let encapsulated = if self.algorithm == Algorithm::XWing {
            xwing::encapsulate(self.raw())
        } else {
            mlkem::encapsulate(self.algorithm, self.raw())
        };
        encapsulated.ok_or(CryptoError::Malformed("the public key"))
    }
}
