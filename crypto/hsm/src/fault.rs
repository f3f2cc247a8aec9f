//! Failures of a single HSM call attempt, classified by the recovery that may help.
//!
//! [`Fault`] is internal. Callers get an [`HsmError`] once recovery has been exhausted.

use crate::error::HsmError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The HSM did not find the requested key. This can also mean that the whole token was removed.
    Missing(HsmError),
    /// The session is no longer usable.
    Session(String),
    /// The device refuses another session, or has no memory for one.
    SessionLimit(String),
    /// The session is not logged in.
    Login(String),
    /// The device or its module does not work.
    Device(String),
    /// Decryption failed, because of either a corrupt ciphertext or a failing device.
    DecryptFailed(String),
    /// The call succeeded, but its result failed a check. The text says what the token did.
    Mismatch(&'static str),
    /// A failure that neither a retry nor recovery can fix.
    Permanent(HsmError),
}

impl From<HsmError> for Fault {
    fn from(error: HsmError) -> Self {
        Self::Permanent(error)
    }
}

impl Fault {
    /// The token answers without an error, but has none of the node's keys. A token whose storage
    /// was removed behaves like this.
    pub(crate) fn no_keys() -> Self {
        Self::Missing(HsmError::Device("the token shows none of its keys".to_owned()))
    }

    /// Puts `context` before the device's own error, if the fault has one.
    pub(crate) fn with_context(mut self, context: &str) -> Self {
        if let Self::Device(reason)
        | Self::SessionLimit(reason)
        | Self::Permanent(
            HsmError::Refused(reason) | HsmError::Device(reason) | HsmError::BadShare(reason),
        ) = &mut self
        {
            *reason = format!("{context}: {reason}");
        }
        self
    }

    pub(crate) fn into_error(self) -> HsmError {
        match self {
            Self::Missing(error) | Self::Permanent(error) => error,
            Self::Mismatch(cause) => HsmError::Mismatch(cause),
            Self::Session(reason)
            | Self::SessionLimit(reason)
            | Self::Login(reason)
            | Self::Device(reason)
            | Self::DecryptFailed(reason) => HsmError::Device(reason),
        }
    }
}
