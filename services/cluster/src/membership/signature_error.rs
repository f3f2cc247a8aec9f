//! Maps failed checks of operator signatures to errors for the caller.

use pipeline::Error;
use trust::StatementError;

/// Reports a shortage of signatures in detail, because the caller must collect more. All other
/// failures map to one generic error.
pub(crate) fn signature_error(error: &StatementError) -> Error {
    match error {
        StatementError::TooFewSigners { expected, found } => {
            Error::TooFewSigners { expected: *expected, found: *found }
        }
        StatementError::Malformed
        | StatementError::NodeMismatch { .. }
        | StatementError::ForeignLineage { .. }
        | StatementError::NameMismatch { .. }
        | StatementError::NotGranted(_)
        | StatementError::RoleMismatch(_)
        | StatementError::BadGrantSignature
        | StatementError::BrokenChain
        | StatementError::MissingNewOperator => Error::Cryptographic,
    }
}
