//! The signed part of a certificate, request or revocation list. A key in memory or in a token signs it.

use model_types::{Algorithm, Encoding, Scheme};

use super::signature_of;
use crate::CryptoError;
use crate::encoding::der::{self, sequence};
use crate::encoding::pem;
use crate::key::{Key, PendingSignature, PublicKey, SigningInput};

/// DER bytes that await a signature.
#[derive(Debug)]
pub struct ToBeSigned {
    bytes: Vec<u8>,
    scheme: Scheme,
    identifier: Vec<u8>,
    label: &'static str,
}

impl ToBeSigned {
    /// `encode` gets the `AlgorithmIdentifier` of the signature. `label` is the document's in PEM.
    pub(super) fn new(
        algorithm: Algorithm,
        label: &'static str,
        encode: impl FnOnce(&[u8]) -> Vec<u8>,
    ) -> Result<Self, CryptoError> {
        let unsupported = CryptoError::Unsupported { algorithm, operation: "sign" };
        let (scheme, content) = signature_of(algorithm).ok_or(unsupported)?;
        let identifier = sequence(&[&content]);
        Ok(Self { bytes: encode(&identifier), scheme, identifier, label })
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Signs with a key in memory.
    pub fn signature(&self, key: &Key) -> Result<Vec<u8>, CryptoError> {
        key.sign(self.scheme, SigningInput::Message(&self.bytes), &[], Encoding::Der)
    }

    /// Prepares the signature of a key in a token.
    pub fn prepare_signature(&self, key: &PublicKey) -> Result<PendingSignature, CryptoError> {
        key.prepare_message_signature(self.scheme, &self.bytes, Encoding::Der)
    }

    /// Returns the signed document in DER.
    pub fn der(&self, signature: &[u8]) -> Vec<u8> {
        sequence(&[&self.bytes, &self.identifier, &der::bit_string(signature)])
    }

    /// Returns the signed document in PEM.
    pub fn pem(&self, signature: &[u8]) -> String {
        pem::encode(self.label, &self.der(signature))
    }

    /// Signs with a key in memory, and returns the document in PEM.
    pub fn signed_pem(&self, key: &Key) -> Result<String, CryptoError> {
        Ok(self.pem(&self.signature(key)?))
    }
}
