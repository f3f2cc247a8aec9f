//! The errors of this crate, separated by what the caller can do about them.

use std::path::PathBuf;
use std::time::Duration;

use crate::keys::KekId;
use crate::metrics::Outcome;

/// Why a slot can not be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    #[error("the PKCS#11 module {} can not be loaded: {reason}", path.display())]
    MissingLibrary { path: PathBuf, reason: String },
    #[error("{} is not a PKCS#11 module: it has no {symbol}", path.display())]
    NotAModule { path: PathBuf, symbol: &'static str },
    #[error("no token is labelled {label:?}; the module shows {}", list(known))]
    NoSuchToken { label: String, known: Vec<String> },
    #[error("{count} tokens are labelled {label:?}: name the serial as well")]
    Ambiguous { label: String, count: usize },
    #[error(
        "the PIN is wrong; it was tried once and is not tried again, because tokens lock: put the right \
         one into the PIN file, or, if the token has got this PIN since, run `strongroom hsm retry-pin`"
    )]
    WrongPin,
    #[error(
        "the PIN is locked, expired or not set: {0}. Mend that with the tools of the token, then run \
         `strongroom hsm retry-pin`"
    )]
    PinRefused(String),
    #[error(
        "the token locks after one more wrong PIN, so it gets none: log in with its own tools, or run \
         `strongroom hsm retry-pin` if the PIN is right"
    )]
    LastTry,
    #[error(
        "the program ended twice while the token checked this PIN, which may be wrong: run `strongroom \
         hsm retry-pin` if it is right"
    )]
    Unanswered,
    /// Without a record of the PINs that it got, the token gets none.
    #[error("the record of refused PINs {}: {reason}", path.display())]
    Tries { path: PathBuf, reason: String },
    #[error("the token file {} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("the PIN file {}: {reason}", path.display())]
    PinFile { path: PathBuf, reason: String },
    /// The token has a weakness that the operator has not accepted.
    #[error("the token is refused: {0}")]
    Refused(String),
    #[error("the token is not usable: {what}")]
    Unusable { what: String },
}

impl OpenError {
    /// Whether another PIN, or an operator, has to help: trying again does not.
    pub fn is_about_pin(&self) -> bool {
        match self {
            Self::WrongPin | Self::PinRefused(_) | Self::LastTry | Self::Unanswered => true,
            Self::MissingLibrary { .. }
            | Self::NotAModule { .. }
            | Self::NoSuchToken { .. }
            | Self::Ambiguous { .. }
            | Self::Tries { .. }
            | Self::Damaged { .. }
            | Self::PinFile { .. }
            | Self::Refused(_)
            | Self::Unusable { .. } => false,
        }
    }
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HsmError {
    /// This blob is damaged permanently; the device works.
    #[error("the bytes do not open under the KEK, though the KEK is the right one")]
    Integrity,
    #[error("this slot does not hold the KEK {0}")]
    NoSuchKek(KekId),
    /// The share does not decrypt, or the KEK in it does not decrypt the canary.
    #[error("the share does not hold the KEK of this canary: {0}")]
    BadShare(String),
    #[error("the recipient's enrolment key is not an RSA key of 3072 to 8192 bits")]
    BadRecipient,
    /// `node_keys` has not been called yet.
    #[error("this slot has no identity key yet")]
    NoIdentity,
    /// The device has an object whose attributes allow a key to be extracted, or it does not
    /// enforce attributes.
    #[error("the token is refused: {0}")]
    Refused(String),
    #[error("too many calls wait for the token")]
    Busy,
    #[error("the token did not answer in {0:?}")]
    Deadline(Duration),
    #[error("the token fails: {0}")]
    Device(String),
    #[error("the slot is closed")]
    Closed,
}

impl HsmError {
    /// As it is counted.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::Integrity => Outcome::Integrity,
            Self::NoSuchKek(_) => Outcome::NoSuchKek,
            Self::BadShare(_) => Outcome::BadShare,
            Self::BadRecipient => Outcome::BadRecipient,
            Self::NoIdentity => Outcome::NoIdentity,
            Self::Refused(_) => Outcome::Refused,
            Self::Busy => Outcome::Busy,
            Self::Deadline(_) => Outcome::Deadline,
            Self::Device(_) => Outcome::Device,
            Self::Closed => Outcome::Closed,
        }
    }
}

fn list(labels: &[String]) -> String {
    if labels.is_empty() { "none at all".to_owned() } else { labels.join(", ") }
}
