//! A callback for the log's writer thread, paired with a receiver to await its result.

use std::io;

use tokio::sync::oneshot;

pub(crate) fn completion() -> (wal::WriteCallback, oneshot::Receiver<io::Result<()>>) {
    let (sender, receiver) = oneshot::channel();
    let done = move |result: Result<(), wal::WriteError>| {
        // Sending fails only if the caller has stopped waiting for the result.
        let _ = sender.send(result.map_err(io::Error::other));
    };
    (Box::new(done), receiver)
}
