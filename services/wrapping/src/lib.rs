//! Key bytes into and out of the wrapped form that the state holds.
//!
//! This is the only place where a blob, the place that it is bound to and the slot meet. Keys, re-wraps
//! and the cluster's CA all come through here.
#![forbid(unsafe_code)]

mod blob;
mod generator;
mod unwrapper;

use hsm::HsmError;
use pipeline::Error;

pub use blob::{Bound, kek, public_key, rewrap, unwrap, wrap};
pub use unwrapper::Unwrapper;

/// For a failure of cryptography that is no fault of the caller.
#[expect(clippy::needless_pass_by_value, reason = "it is what `map_err` gives")]
pub fn internal(error: crypto::CryptoError) -> Error {
    Error::Internal(error.to_string())
}

/// What a caller is told when the slot did not do something. The log has the reason.
#[expect(clippy::needless_pass_by_value, reason = "it is what `map_err` gives")]
pub fn unserved(error: HsmError) -> Error {
    match error {
        HsmError::Integrity => {
            tracing::error!("a wrapped key does not open under its KEK: the record is damaged");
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
        | HsmError::Closed => {
            tracing::warn!(%error, "the slot can not serve");
            Error::HsmUnavailable
        }
    }
}
