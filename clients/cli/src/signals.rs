//! Catches the signals that ask a command to stop, so that it can clean up first.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::CliError;

/// Handlers for SIGINT and SIGTERM. Once they are installed, neither signal ends the process.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    pub(crate) fn install() -> Result<Self, CliError> {
        let install = |kind| signal(kind).map_err(CliError::local);
        Ok(Self {
            interrupt: install(SignalKind::interrupt())?,
            terminate: install(SignalKind::terminate())?,
        })
    }

    /// Waits for the next of either signal.
    pub(crate) async fn recv(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
