//! Supplies the PIN for logins, and rereads the PIN file after a rejection.

use std::path::{Path, PathBuf};

use secrecy::{ExposeSecret, SecretString};

use super::{PinSource, read};
use crate::config::RefusedPin;
use crate::error::OpenError;

pub(crate) struct Pins {
    source: PinSource,
    /// The directory that holds each token's history of PIN attempts.
    tries: PathBuf,
    current: Option<SecretString>,
    /// Why the current PIN was refused.
    refusal: Option<OpenError>,
    refused: RefusedPin,
}

impl Pins {
    pub(crate) fn new(
        source: PinSource,
        tries: PathBuf,
        refused: RefusedPin,
    ) -> Result<Self, OpenError> {
        let current = match &source {
            PinSource::File(path) => Some(read(path)?),
            PinSource::Protected => None,
        };
        Ok(Self { source, tries, current, refusal: None, refused })
    }

    /// Returns the PIN to log in with, or `None` if it is entered at the device. After a rejection,
    /// this fails until the PIN file changes or an operator allows a retry.
    pub(crate) fn next(&mut self) -> Result<Option<SecretString>, OpenError> {
        let Some(refusal) = &self.refusal else { return Ok(self.current.clone()) };
        let fresh = match &self.source {
            PinSource::File(path) => read(path).ok(),
            PinSource::Protected => None,
        };
        let is_other = fresh.as_ref().is_some_and(|fresh| !self.is_current(fresh));
        if !is_other && self.refused == RefusedPin::Withhold {
            return Err(refusal.clone());
        }
        if is_other {
            tracing::info!("the PIN file has changed since the last PIN was rejected");
        }
        self.refusal = None;
        self.current = fresh.or_else(|| self.current.take());
        Ok(self.current.clone())
    }

    pub(crate) fn tries(&self) -> &Path {
        &self.tries
    }

    pub(crate) fn refuse(&mut self, refusal: OpenError) {
        self.refusal = Some(refusal);
    }

    /// Consumes an operator's one-time permission to retry a rejected PIN, if there is one.
    pub(crate) fn take_permission(&mut self) -> RefusedPin {
        std::mem::replace(&mut self.refused, RefusedPin::Withhold)
    }

    pub(crate) fn allow(&mut self, refused: RefusedPin) {
        self.refused = refused;
    }

    fn is_current(&self, pin: &SecretString) -> bool {
        self.current.as_ref().is_some_and(|it| it.expose_secret() == pin.expose_secret())
    }
}
