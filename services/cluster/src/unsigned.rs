//! What callers are told of a statement that is not signed as it must be.

use pipeline::Error;
use trust::Refused;

/// That signatures are missing is said, as whoever collects them has to know. All else has one answer.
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
