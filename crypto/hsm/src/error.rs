//! This crate's errors, grouped by what the caller can do about them.

use std::path::PathBuf;
use std::time::Duration;

use crate::keys::KekId;
use crate::metrics::Outcome;

/// Why an HSM slot cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    #[error("the PKCS#11 module {} cannot be loaded: {reason}. `hsm.module` must be the full path of \
         the vendor's library (.so) for this processor, and `ldd` must find its dependencies", path.display())]
    MissingLibrary { path: PathBuf, reason: String },
    #[error("{} is not a PKCS#11 module: it has no {symbol}. Set `hsm.module` to the vendor's PKCS#11 library", path.display())]
    NotAModule { path: PathBuf, symbol: &'static str },
    #[error("the PKCS#11 module does not start ({reason}). {advice}")]
    ModuleFailed { reason: String, advice: String },
    #[error("no token is labelled {label:?}{}; the module shows {}. {advice}",
        with_serial(serial.as_deref()), list(known))]
    NoSuchToken { label: String, serial: Option<String>, known: Vec<String>, advice: String },
    #[error("{} tokens are labelled {label:?}: set `hsm.serial` to one of {}",
        serials.len(), serials.join(", "))]
    Ambiguous { label: String, serials: Vec<String> },
    #[error(
        "the PIN is wrong; it was tried once and is not tried again, to avoid locking the token. \
         Put the correct PIN (the user's, not the security officer's) in the PIN file or, if the \
         token's PIN has since been changed to this one, run `strongroom hsm retry-pin`"
    )]
    WrongPin,
    #[error(
        "the PIN is locked, expired or not set: {0}. Fix this with the token vendor's tools, \
         then run `strongroom hsm retry-pin`"
    )]
    PinRefused(String),
    #[error(
        "the token locks after one more wrong PIN, so no login was attempted: log in with the \
         vendor's tools, or run `strongroom hsm retry-pin` if the PIN is correct"
    )]
    FinalAttempt,
    #[error(
        "the process exited twice while the token was checking this PIN, so the PIN may be \
         wrong: run `strongroom hsm retry-pin` if it is correct"
    )]
    LoginInterrupted,
    /// The history of PIN attempts cannot be read or written. No login is attempted without it.
    #[error("the record of refused PINs {}: {reason}", path.display())]
    PinHistoryFile { path: PathBuf, reason: String },
    #[error("the token file {} is damaged: {reason}", path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error("the PIN file {}: {reason}", path.display())]
    PinFile { path: PathBuf, reason: String },
    /// The HSM token has a security weakness that the operator has not allowed in the `hsm.accept`
    /// setting.
    #[error("the token is refused: {0}")]
    Refused(String),
    #[error("the token is not usable: {reason}")]
    Unusable { reason: String },
}

impl OpenError {
    /// Returns whether the error needs a different PIN or an operator's action, so that retrying is
    /// pointless.
    pub fn is_pin_error(&self) -> bool {
        match self {
            Self::WrongPin | Self::PinRefused(_) | Self::FinalAttempt | Self::LoginInterrupted => {
                true
            }
            Self::MissingLibrary { .. }
            | Self::NotAModule { .. }
            | Self::ModuleFailed { .. }
            | Self::NoSuchToken { .. }
            | Self::Ambiguous { .. }
            | Self::PinHistoryFile { .. }
            | Self::Damaged { .. }
            | Self::PinFile { .. }
            | Self::Refused(_)
            | Self::Unusable { .. } => false,
        }
    }
}

/// Why an HSM call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HsmError {
    /// The wrapped key is corrupt. The device itself works.
    #[error("the wrapped key is corrupt: it does not decrypt, although the KEK is correct")]
    Integrity,
    #[error("this slot does not hold the KEK {0}")]
    NoSuchKek(KekId),
    /// The wrapped KEK cannot be unwrapped, or the result is the wrong key: it fails to decrypt the
    /// KEK's known test ciphertext.
    #[error("the wrapped KEK is invalid: {0}")]
    BadShare(String),
    #[error("the recipient's enrolment key must be an RSA key of 3072 to 8192 bits")]
    BadRecipient,
    /// The node's own keys have not been loaded yet. Call `Slot::node_keys` first.
    #[error("this slot has no identity key yet")]
    NoIdentity,
    /// The device has an object whose attributes allow a key to be extracted, or it does not
    /// enforce attributes.
    #[error("the token is refused: {0}")]
    Refused(String),
    #[error("too many calls are waiting for the token")]
    Busy,
    #[error("the token did not answer in {0:?}")]
    Deadline(Duration),
    #[error("the token fails: {0}")]
    Device(String),
    /// The token's results failed their checks repeatedly, so it is out of use for a while.
    #[error("the token returns wrong results: {0}")]
    Mismatch(&'static str),
    #[error("the slot is closed")]
    Closed,
}

impl HsmError {
    /// Returns the metric label for this error.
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
            Self::Mismatch(_) => Outcome::Mismatch,
            Self::Closed => Outcome::Closed,
        }
    }
}

fn with_serial(serial: Option<&str>) -> String {
    serial.map_or_default(|serial| format!(" with the serial number {serial:?}"))
}

fn list(labels: &[String]) -> String {
    if labels.is_empty() { "none at all".to_owned() } else { labels.join(", ") }
}
