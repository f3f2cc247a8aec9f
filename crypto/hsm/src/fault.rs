//! Why one attempt at a call failed, classified by the recovery that may help.
//!
//! Callers of a slot never see a [`Fault`]: they get an [`HsmError`] after recovery has ended.

use crate::error::HsmError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The device was asked and does not have the object. A token that was removed looks the same.
    Missing(HsmError),
    /// The session can not be used any more.
    Session(String),
    /// The device refuses another session, or has no memory for one.
    Full(String),
    /// Nobody is logged in.
    Login(String),
    /// The device or its module does not work.
    Device(String),
    /// A blob did not decrypt. The cause may be the blob or the device.
    Suspect(String),
    /// No retry and no recovery would help.
    Final(HsmError),
}

impl From<HsmError> for Fault {
    fn from(error: HsmError) -> Self {
        Self::Final(error)
    }
}

impl Fault {
    /// The token answers without an error, but has none of the node's keys. A token whose storage
    /// was removed behaves like this.
    pub(crate) fn no_keys() -> Self {
        Self::Missing(HsmError::Device("the token shows none of its keys".to_owned()))
    }

    pub(crate) fn into_error(self) -> HsmError {
        match self {
            Self::Missing(error) | Self::Final(error) => error,
            Self::Session(what)
            | Self::Full(what)
            | Self::Login(what)
            | Self::Device(what)
            | Self::Suspect(what) => HsmError::Device(what),
        }
    }
}
