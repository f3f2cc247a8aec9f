//! The one thread that makes the state durable.
//!
//! sled's `flush` does not sync on Linux, and two asynchronous flushes at a time have been observed
//! to deadlock. So a single thread flushes and syncs for all callers.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use tokio::sync::oneshot;

#[derive(Debug)]
pub(super) enum FlushRequest {
    /// Flush the state in the background, because a lot of unsynced data has accumulated.
    Write,
    /// Write the buffered audit leaves to their files, without syncing.
    Leaves,
    Flush(oneshot::Sender<io::Result<()>>),
}

/// Starts the flusher thread. It exits when the sender is dropped, or when `flush` returns `None`
/// because the store was dropped.
pub(super) fn start(
    flush: impl Fn(&FlushRequest) -> Option<io::Result<()>> + Send + 'static,
    requests: Receiver<FlushRequest>,
) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("state-flusher".into()).spawn(move || {
        for request in requests {
            let Some(flushed) = flush(&request) else { return };
            if let FlushRequest::Flush(done) = request {
                // The caller may have stopped waiting.
                let _ = done.send(flushed);
            }
        }
    })
}

pub(super) fn queue() -> (Sender<FlushRequest>, Receiver<FlushRequest>) {
    channel()
}
