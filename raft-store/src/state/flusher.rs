//! The background thread that flushes the state machine's changes to disk.
//!
//! sled's blocking `flush` does not fsync on Linux, and concurrent calls to its asynchronous flush
//! have been observed to deadlock. This thread therefore does all flushes, one at a time, and
//! follows each with an fsync.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use tokio::sync::oneshot;

#[derive(Debug)]
pub(super) enum FlushRequest {
    /// Flush the state in the background, because a lot of unsynced data has accumulated.
    Write,
    /// Write the buffered audit leaves to their files, and sync those.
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
                // Ignore a send error, which only means that the requester no longer waits for the
                // flush.
                let _ = done.send(flushed);
            }
        }
    })
}

pub(super) fn queue() -> (Sender<FlushRequest>, Receiver<FlushRequest>) {
    channel()
}
