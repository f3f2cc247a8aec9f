//! What a signature is made over.

use aws_lc_rs::digest::{Digest, digest};
use model_types::{Algorithm, Scheme};

/// What a signature is made over.
#[derive(Clone, Copy, Debug)]
pub enum Signed<'a> {
    Message(&'a [u8]),
    /// Of the message, by the hash of the scheme.
    Digest(&'a [u8]),
}

impl<'a> Signed<'a> {
    /// Whether the scheme takes all of this. A context is never silently left out of a signature.
    pub(super) fn fits(self, algorithm: Algorithm, scheme: Scheme, context: &[u8]) -> bool {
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
