//! Starting a named thread.

use std::thread::{Builder, JoinHandle};

/// `None` if the system refuses another thread; that is logged.
pub(super) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map_err(|error| tracing::error!(%error, "no thread can be started"))
        .ok()
}
