//! The public half of a key: its forms.

use model_types::Algorithm;

use super::identifier::identifier;
use crate::der::{self, Reader};
use crate::{CryptoError, pem};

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
