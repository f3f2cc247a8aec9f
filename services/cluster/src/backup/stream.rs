//! Streams a backup: a point-in-time copy of the state, encrypted to the given recipients.
//!
//! Any node can back up its own state, once it has applied all writes acknowledged before the
//! request. The snapshot is read, verified, encrypted and sent in chunks, so memory use stays at a
//! few hundred KiB. Like the Raft log and snapshots, a backup contains wrapped keys but no caller
//! secrets and no KEK.

use std::io;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use crypto::backup::{Encrypting, Recipient};
use model_types::limits::BACKUP_RECIPIENTS_MAX;
use pipeline::{Error, Invocation, MakeBackup};
use raft_store::SnapshotError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use transport::Bytes;

use crate::handles::Handles;
use crate::metrics::{BACKUP_STREAMS, Download};
use crate::peer::client::Messenger;
use crate::status::condition::Condition;

/// The limit on concurrent backups per node. Each backup builds and reads a full snapshot.
const AT_ONCE: usize = 2;

/// The time allowed for building a snapshot, which is slow for a large state.
pub(crate) const BUILD: Duration = Duration::from_mins(10);

/// The download is aborted if the caller reads nothing for this long.
const STALL: Duration = Duration::from_mins(1);

const LOOK_AGAIN: Duration = Duration::from_millis(2);

const PIECE_BYTES: usize = 128 << 10;
const PIECES: usize = 4;

/// Serves backup downloads.
#[derive(Clone, Debug)]
pub struct Backups {
    handles: Handles,
    messenger: Messenger,
    condition: Condition,
    /// Limits the number of concurrent backups.
    running: Arc<Semaphore>,
}

/// A backup being streamed to a caller.
#[derive(Debug)]
pub struct Backup {
    /// The last Raft log index that the backup includes.
    pub index: u64,
    pub bytes: u64,
    /// The encrypted chunks. The backup is incomplete and unusable if the stream yields an error or
    /// ends before `bytes` bytes.
    pub pieces: mpsc::Receiver<io::Result<Bytes>>,
}

impl Backups {
    pub(crate) fn new(handles: Handles, messenger: Messenger, condition: Condition) -> Self {
        Self { handles, messenger, condition, running: Arc::new(Semaphore::new(AT_ONCE)) }
    }

    /// Starts a backup encrypted to `recipients`, which are age keys (`age1...`) or raw X25519 keys
    /// in base64.
    pub async fn stream(
        &self,
        invocation: &Invocation,
        recipients: &[String],
    ) -> Result<Backup, Error> {
        // Catch up with the leader first, so that this node can authorize the request against its
        // local state.
        self.messenger.follow(invocation.deadline).await?;
        let by = self
            .handles
            .requests
            .authorize_locally::<MakeBackup>(invocation)?
            .spend()
            .principal
            .clone();
        let request_id = invocation.request_id.clone();
        let recipients = parsed(recipients)?;
        let place = self.begin()?;
        let export = self
            .handles
            .replica
            .export(Instant::now() + BUILD)
            .await
            .map_err(|error| not_exported(&error))?;

        let (sender, pieces) = mpsc::channel(PIECES);
        let pipe = Pipe {
            piece: Vec::with_capacity(PIECE_BYTES),
            sender,
            condition: self.condition.clone(),
        };
        let mut encrypting = Encrypting::start(&recipients, pipe)
            .map_err(|error| Error::Internal(error.to_string()))?;
        let (index, bytes) = (export.index(), encrypting.length(export.bytes()));
        tokio::task::spawn_blocking(move || {
            let _place = place;
            let sent = panics::contain(|| {
                let summary = export.copy_to(&mut encrypting)?;
                encrypting.finish()?.end()?;
                Ok(summary)
            });
            let outcome = match sent.unwrap_or_else(|panicked| Err(io::Error::other(panicked))) {
                Ok(summary) => {
                    let digest = summary.digest;
                    tracing::info!(%by, request_id, index, bytes, digest, "a backup was taken");
                    Download::Whole
                }
                // The caller sees the failure as a truncated response.
                Err(error) => {
                    tracing::warn!(%by, request_id, index, %error, "a backup was not taken");
                    Download::Broken
                }
            };
            BACKUP_STREAMS[outcome].inc();
        });
        Ok(Backup { index, bytes, pieces })
    }

    /// Reserves capacity for one backup until the returned permit is dropped.
    pub(crate) fn begin(&self) -> Result<OwnedSemaphorePermit, Error> {
        let full =
            |_| Error::RateLimited(format!("{AT_ONCE} backups are under way on this node").into());
        Arc::clone(&self.running).try_acquire_owned().map_err(full)
    }
}

pub(crate) fn not_exported(error: &SnapshotError) -> Error {
    match error {
        SnapshotError::Stopped => Error::ShuttingDown,
        SnapshotError::StorageFull => Error::StorageFull,
        SnapshotError::Timeout | SnapshotError::Unreadable(_) => Error::Internal(error.to_string()),
    }
}

fn parsed(recipients: &[String]) -> Result<Vec<Recipient>, Error> {
    if recipients.is_empty() || recipients.len() > BACKUP_RECIPIENTS_MAX {
        return Err(Error::Invalid(
            format!(
                "`recipients`: expected 1 to {BACKUP_RECIPIENTS_MAX}, got {}",
                recipients.len()
            )
            .into(),
        ));
    }
    let parse = |(at, text): (usize, &String)| {
        text.trim()
            .parse()
            .map_err(|error| Error::Invalid(format!("`recipients[{at}]`: {error}").into()))
    };
    recipients.iter().enumerate().map(parse).collect()
}

/// A writer that sends its data over a channel in chunks, blocking while the receiver is behind.
struct Pipe {
    piece: Vec<u8>,
    sender: mpsc::Sender<io::Result<Bytes>>,
    condition: Condition,
}

impl Pipe {
    fn end(mut self) -> io::Result<()> {
        self.give()
    }

    fn give(&mut self) -> io::Result<()> {
        let piece = std::mem::replace(&mut self.piece, Vec::with_capacity(PIECE_BYTES));
        let mut piece = Ok(Bytes::from(piece));
        let began = std::time::Instant::now();
        loop {
            match self.sender.try_send(piece) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Closed(_)) => {
                    return Err(io::Error::new(
                        io::ErrorKind::BrokenPipe,
                        "the caller disconnected",
                    ));
                }
                Err(TrySendError::Full(_)) if began.elapsed() > STALL => {
                    return Err(io::Error::new(
                        io::ErrorKind::TimedOut,
                        "the caller stopped reading",
                    ));
                }
                Err(TrySendError::Full(_)) if self.condition.is_draining() => {
                    return Err(io::Error::other("this node is shutting down"));
                }
                Err(TrySendError::Full(back)) => piece = back,
            }
            // Poll, because the channel has no blocking send with a timeout. This runs on a
            // blocking thread, so sleeping is safe.
            std::thread::sleep(LOOK_AGAIN);
        }
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.piece.extend_from_slice(bytes);
        if self.piece.len() >= PIECE_BYTES {
            self.give()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipients_are_named_by_their_place_and_never_echoed() {
        let good = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p".to_owned();
        assert_eq!(parsed(std::slice::from_ref(&good)).unwrap()[0].to_string(), good);
        let secret =
            "AGE-SECRET-KEY-1QQPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGP".to_owned();
        let Err(Error::Invalid(why)) = parsed(&[good.clone(), secret]) else { panic!("refused") };
        assert!(why.contains("recipients[1]") && !why.contains("QQPQ"), "{why}");
        assert!(parsed(&[]).is_err());
        assert!(parsed(&vec![good; BACKUP_RECIPIENTS_MAX + 1]).is_err());
    }
}
