//! Starting a named thread.

use std::thread::{Builder, JoinHandle};

/// Spawns a named thread. Logs an error and returns `None` if that fails.
pub(super) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map_err(|error| tracing::error!(%error, "cannot start a thread"))
        .ok()
}
