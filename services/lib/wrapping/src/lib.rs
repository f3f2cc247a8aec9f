//! Converts key material to and from the wrapped form that is stored in the replicated state.
//!
//! All wrapping under the KEK goes through this crate: callers' keys, rewrapping after a KEK
//! rotation, and the cluster's CA key.
#![forbid(unsafe_code)]

mod blob;
mod generator;
mod recovery;
mod rewrap;
mod unwrapper;

use hsm::HsmError;
use pipeline::Error;

pub use blob::{KeyBinding, kek, public_key, unwrap, wrap};
pub use recovery::{SavedMaterial, open_saved_key, seal_saved_key};
pub use rewrap::{RewrappedKey, confirm_rewrap, is_damaged, rewrap};
pub use unwrapper::Unwrapper;

/// Converts a cryptographic failure that is not the caller's fault into an internal error.
#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
pub fn internal(error: crypto::CryptoError) -> Error {
    Error::Internal(error.to_string())
}

/// Logs the cause of an HSM failure, and returns a generic error for the caller.
#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
pub fn hsm_error(error: HsmError) -> Error {
    match error {
        HsmError::Integrity => {
            tracing::error!(
                "a wrapped key failed authentication under its KEK: the record is damaged"
            );
            Error::Internal("a wrapped key is damaged".into())
        }
        HsmError::NoSuchKek(_)
        | HsmError::BadShare(_)
        | HsmError::BadRecipient
        | HsmError::NoIdentity
        | HsmError::Refused(_)
        | HsmError::Busy
        | HsmError::Deadline(_)
        | HsmError::Device(_)
        | HsmError::Mismatch(_)
        | HsmError::Closed => {
            tracing::warn!(%error, "an HSM operation failed");
            Error::HsmUnavailable
        }
    }
}
