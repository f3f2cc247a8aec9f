//! Maps failed checks of operator signatures to errors for the caller.

use pipeline::Error;
use trust::Refused;

/// Reports a shortage of signatures in detail, because the caller must collect more. All other
/// failures map to one generic error.
pub(crate) fn unsigned(refused: &Refused) -> Error {
    match refused {
        Refused::TooFewSigners { expected, found } => {
            Error::TooFewSigners { expected: *expected, found: *found }
        }
        Refused::Malformed
        | Refused::OtherNode { .. }
        | Refused::ForeignLineage { .. }
        | Refused::OtherName { .. }
        | Refused::NotGranted(_)
        | Refused::NotVouched
        | Refused::NoLink
        | Refused::NotProved => Error::Cryptographic,
    }
}
