//! Public keys and their encodings.

use model_types::{Algorithm, Family};

use super::identifier::identifier;
use crate::encoding::der::{self, Reader};
use crate::{CryptoError, encoding::pem};

const LABEL: &str = "PUBLIC KEY";

/// The public key of an asymmetric key pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    pub(super) algorithm: Algorithm,
    raw: Vec<u8>,
}

impl PublicKey {
    /// Wraps a raw public key: PKCS#1 DER for RSA, an uncompressed point, or the algorithm's
    /// standard encoding. It is validated only when used.
    pub fn new(algorithm: Algorithm, raw: Vec<u8>) -> Self {
        Self { algorithm, raw }
    }

    /// Parses a DER `SubjectPublicKeyInfo`, which must match the given algorithm and curve.
    pub fn from_spki(algorithm: Algorithm, spki: &[u8]) -> Option<Self> {
        let mut reader = Reader::from_sequence(spki)?;
        let algorithm_matches = reader.take(der::SEQUENCE)? == identifier(algorithm)?;
        let raw = reader.take(der::BIT_STRING)?.strip_prefix(&[0])?;
        (algorithm_matches && reader.is_empty()).then(|| Self::new(algorithm, raw.to_vec()))
    }

    /// Parses an RSA, ECDSA or Ed25519 key from a `SubjectPublicKeyInfo` or from its raw form, and
    /// checks that it has the algorithm's size.
    pub fn import(algorithm: Algorithm, bytes: &[u8]) -> Option<Self> {
        let key = Self::from_spki(algorithm, bytes)
            .unwrap_or_else(|| Self::new(algorithm, bytes.to_vec()));
        let size = usize::from(algorithm.material().bytes);
        let is_valid = match (algorithm.family(), key.raw()) {
            (Family::Rsa, raw) => super::rsa::components(raw)?.0.len() == size,
            (Family::Ecdsa, [4, point @ ..]) => point.len() == 2 * size,
            (Family::EdDsa, raw) => raw.len() == size,
            _ => false,
        };
        is_valid.then_some(key)
    }

    /// Returns the signature algorithm of an RSA, ECDSA or Ed25519 `SubjectPublicKeyInfo`.
    pub fn algorithm_of(spki: &[u8]) -> Option<Algorithm> {
        let fits = |it: &Algorithm| {
            Self::from_spki(*it, spki).is_some() && Self::import(*it, spki).is_some()
        };
        Algorithm::ALL.iter().copied().find(fits)
    }

    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub fn raw(&self) -> &[u8] {
        &self.raw
    }

    /// Encodes the key as a DER `SubjectPublicKeyInfo` (RFC 5280).
    pub fn spki(&self) -> Vec<u8> {
        let identifier = identifier(self.algorithm).unwrap_or_default();
        der::sequence(&[&der::sequence(&[&identifier]), &der::bit_string(&self.raw)])
    }

    /// Encodes the key as a PEM `PUBLIC KEY` block.
    pub fn pem(&self) -> String {
        pem::encode(LABEL, &self.spki())
    }

    pub(super) fn unsupported(&self, operation: &'static str) -> CryptoError {
        CryptoError::Unsupported { algorithm: self.algorithm, operation }
    }
}

/// Returns the DER bytes from a text that contains exactly one PEM block, which must be a public
/// key.
pub fn spki_from_pem(text: &str) -> Option<Vec<u8>> {
    let mut blocks = pem::blocks(text);
    let block = blocks.next().filter(|block| block.label == LABEL && blocks.next().is_none())?;
    block.decode().filter(|spki| Reader::from_sequence(spki).is_some())
}
