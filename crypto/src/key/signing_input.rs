//! The input to a signature: a message or its digest.

use aws_lc_rs::digest::{Digest, digest};
use model_types::{Algorithm, Scheme};

/// The data to sign or verify: a full message or a precomputed digest.
#[derive(Clone, Copy, Debug)]
pub enum SigningInput<'a> {
    Message(&'a [u8]),
    /// The message's digest, computed with the signature scheme's hash function.
    Digest(&'a [u8]),
}

impl<'a> SigningInput<'a> {
    /// Returns whether the algorithm and scheme support this input and context. An unsupported
    /// context is rejected, never silently ignored.
    pub(super) fn is_supported(self, algorithm: Algorithm, scheme: Scheme, context: &[u8]) -> bool {
        let context_max = if matches!(scheme, Scheme::MlDsa | Scheme::Ed25519Ph) { 255 } else { 0 };
        let input_fits = match self {
            Self::Message(_) => true,
            Self::Digest(digest) => {
                scheme.digest().is_some_and(|hash| hash.bytes() == digest.len())
            }
        };
        algorithm.signing_schemes().contains(&scheme) && input_fits && context.len() <= context_max
    }

    pub(super) fn message(self) -> Option<&'a [u8]> {
        match self {
            Self::Message(message) => Some(message),
            Self::Digest(_) => None,
        }
    }

    pub(super) fn digest(self, scheme: Scheme) -> Option<Digest> {
        let function = crate::digest::function(scheme.digest()?);
        match self {
            Self::Message(message) => Some(digest(function, message)),
            Self::Digest(digest) => Digest::import_less_safe(digest, function).ok(),
        }
    }
}
