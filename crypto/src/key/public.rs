//! The public half of a key: its forms, and what needs no secret.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use terms::{Algorithm, Encoding, Family, Scheme};

use super::identifier::{identifier, names};
use super::{Signed, ecdsa, ed25519, mldsa, mlkem, rsa, xwing};
use crate::der::{self, Reader};
use crate::{CryptoError, SecretBytes, pem};

const LABEL: &str = "PUBLIC KEY";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    pub(super) algorithm: Algorithm,
    raw: Vec<u8>,
}

impl PublicKey {
    /// Takes PKCS#1 DER (RSA), an uncompressed point, or the bytes of the algorithm's standard.
    /// They are checked when they are used.
    pub fn new(algorithm: Algorithm, raw: Vec<u8>) -> Self {
        Self { algorithm, raw }
    }

    /// Unpacks a `SubjectPublicKeyInfo` in DER that names this algorithm and curve.
    pub fn from_spki(algorithm: Algorithm, spki: &[u8]) -> Option<Self> {
        let mut reader = Reader::of_sequence(spki)?;
        let is_ours = reader.take(der::SEQUENCE)? == identifier(algorithm)?;
        let raw = reader.take(der::BIT_STRING)?.strip_prefix(&[0])?;
        (is_ours && reader.is_empty()).then(|| Self::new(algorithm, raw.to_vec()))
    }

    pub fn raw(&self) -> &[u8] {
        &self.raw
    }

    /// Its `SubjectPublicKeyInfo` (RFC 5280) in DER.
    pub fn spki(&self) -> Vec<u8> {
        let identifier = identifier(self.algorithm).unwrap_or_default();
        der::sequence(&[&der::sequence(&[&identifier]), &der::bit_string(&self.raw)])
    }

    pub fn pem(&self) -> String {
        pem::encode(LABEL, &self.spki())
    }

    /// The members of its JWK (RFC 7517, RFC 8037, and the key type AKP), without `kid` and `use`.
    pub fn jwk(&self) -> BTreeMap<String, String> {
        let name = names(self.algorithm).map(|names| names.jose.to_owned()).unwrap_or_default();
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let (kty, members) = match self.algorithm.family() {
            Family::Aead | Family::KeyWrap | Family::Hmac => return BTreeMap::new(),
            Family::Rsa => {
                let (n, e) = rsa::components(&self.raw).unwrap_or_default();
                ("RSA", vec![("n", text(n)), ("e", text(e))])
            }
            Family::Ecdsa | Family::Ecdh if self.algorithm != Algorithm::X25519 => {
                let point = self.raw.get(1..).unwrap_or_default();
                let (x, y) = point.split_at(point.len() / 2);
                ("EC", vec![("crv", name), ("x", text(x)), ("y", text(y))])
            }
            Family::Ecdsa | Family::Ecdh | Family::EdDsa => {
                ("OKP", vec![("crv", name), ("x", text(&self.raw))])
            }
            Family::MlDsa | Family::Kem => ("AKP", vec![("alg", name), ("pub", text(&self.raw))]),
        };
        let members = members.into_iter().chain([("kty", kty.to_owned())]);
        members.map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Only ECDSA looks at the encoding. `Jws` takes the same bytes as `Raw`.
    #[must_use]
    pub fn verify(
        &self,
        scheme: Scheme,
        signed: Signed<'_>,
        context: &[u8],
        encoding: Encoding,
        signature: &[u8],
    ) -> bool {
        if !signed.fits(self.algorithm, scheme, context) {
            return false;
        }
        let verified = match self.algorithm.family() {
            Family::Rsa => rsa::verify(&self.raw, scheme, signed, signature),
            Family::Ecdsa => ecdsa::verify(self, scheme, signed, encoding, signature),
            Family::EdDsa => ed25519::verify(&self.raw, scheme, signed, context, signature),
            Family::MlDsa => mldsa::verify(self, signed, context, signature),
            Family::Aead | Family::KeyWrap | Family::Hmac | Family::Ecdh | Family::Kem => None,
        };
        verified.is_some()
    }

    pub fn encrypt_oaep(&self, scheme: Scheme, plaintext: &[u8]) -> Result<Vec<u8>, CryptoError> {
        rsa::encrypt(self, scheme, "the plaintext", plaintext)
    }

    /// A fresh shared secret, and the ciphertext from which the private key gets it.
    pub fn encapsulate(&self) -> Result<(SecretBytes, Vec<u8>), CryptoError> {
        if self.algorithm.family() != Family::Kem {
            return Err(self.unsupported("encapsulate"));
        }
        let encapsulated = if self.algorithm == Algorithm::XWing {
            xwing::encapsulate(&self.raw)
        } else {
            mlkem::encapsulate(self.algorithm, &self.raw)
        };
        encapsulated.ok_or(CryptoError::Malformed("the public key"))
    }

    pub(super) fn unsupported(&self, operation: &'static str) -> CryptoError {
        CryptoError::Unsupported { algorithm: self.algorithm, operation }
    }
}

/// The DER in a text whose only PEM block is a public key.
pub fn spki_of_pem(text: &str) -> Option<Vec<u8>> {
    let mut blocks = pem::blocks(text);
    let block = blocks.next().filter(|block| block.label == LABEL && blocks.next().is_none())?;
    block.decode().filter(|spki| Reader::of_sequence(spki).is_some())
}
