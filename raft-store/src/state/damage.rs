//! Stops the replica when it reads a damaged chunk that startup did not check.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use model::StateReadError;
use wal::Files;

use crate::config::Config;
use crate::fatal::FatalSignal;
use crate::storage::files::{remove_if_exists, write_durably};

/// Watches the reads of the state for errors.
#[derive(Debug)]
pub(crate) struct DamageMonitor {
    disk: Arc<dyn Files>,
    /// While this file exists, startup checks every chunk. That check decides whether the state is
    /// rebuilt, because a read error can be transient.
    marker: PathBuf,
    /// Unset during recovery, which handles read errors itself.
    fatal: OnceLock<FatalSignal>,
    first_error: OnceLock<String>,
}

impl DamageMonitor {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            disk: Arc::clone(&config.files),
            marker: config.dir.join("state/VERIFY"),
            fatal: OnceLock::new(),
            first_error: OnceLock::new(),
        }
    }

    /// Whether an earlier process asked this startup to check every chunk.
    pub(crate) fn is_full_check_requested(&self) -> bool {
        self.disk.open(&self.marker).is_ok()
    }

    pub(crate) fn request_full_check(&self) {
        if let Err(error) = write_durably(&*self.disk, &self.marker, &[]) {
            tracing::error!(%error, "cannot make the next startup check the whole state");
        }
    }

    /// Makes read errors fatal from now on. Call this once recovery has opened the state.
    pub(crate) fn start(&self, fatal: &FatalSignal) -> io::Result<()> {
        self.fatal.get_or_init(|| fatal.clone());
        remove_if_exists(&*self.disk, &self.marker)
    }

    /// Runs a read of the state. After one read has failed, all later ones fail too. A caller that
    /// mistakes the error for a missing record can therefore neither authorize nor apply anything
    /// while the process stops.
    pub(crate) fn guard<T>(
        &self,
        read: impl FnOnce() -> Result<T, StateReadError>,
    ) -> Result<T, StateReadError> {
        match self.first_error.get() {
            Some(reason) => Err(StateReadError(reason.clone())),
            None => read().inspect_err(|StateReadError(reason)| self.report(reason)),
        }
    }

    fn report(&self, reason: &str) {
        let Some(fatal) = self.fatal.get() else { return };
        self.first_error.get_or_init(|| {
            self.request_full_check();
            fatal.raise(damage_message(reason));
            reason.to_owned()
        });
    }
}

pub(super) fn damage_message(reason: &str) -> String {
    format!(
        "the state is damaged: {reason}. Restart this node to rebuild it. If the restart fails, \
         check this machine's disk and memory"
    )
}
