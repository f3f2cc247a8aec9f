//! Streams a backup: a point-in-time copy of the state, encrypted to the given recipients.
//!
//! Any node can back up its own state, once it has applied all writes acknowledged before the
//! request. The snapshot is read, verified, encrypted and sent in chunks, so memory use stays at a
//! few hundred KiB. Like the Raft log and snapshots, a backup contains wrapped keys but no caller
//! secrets and no KEK.

use std::io;
use std::io::Write;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crypto::backup::{EncryptingWriter, Recipient, RecipientListError, check_recipients};
use model::{BackupKind, BackupRecord};
use model_types::limits::{BACKUP_FILE_NAME_MAX, BACKUP_RECIPIENTS_MAX};
use model_types::text::is_plain_line;
use pipeline::{Error, MakeBackup, RequestContext};
use raft_store::SnapshotError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use transport::Bytes;

use crate::config::BackupSchedule;
use crate::handles::Handles;
use crate::metrics::{BACKUP_STREAMS, DownloadOutcome};
use crate::recorder::{self, BackupRecorder};
use crate::step::BackupState;

/// The limit on concurrent backups per node. Each backup builds and reads a full snapshot.
const MAX_CONCURRENT_BACKUPS: usize = 2;

/// The time allowed for building a snapshot, which is slow for a large state.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(10);

/// The download is aborted if the caller reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);

const SEND_RETRY_DELAY: Duration = Duration::from_millis(2);

const CHUNK_BYTES: usize = 128 << 10;
const MAX_QUEUED_CHUNKS: usize = 4;

/// Serves backup downloads.
#[derive(Clone, Debug)]
pub struct BackupService {
    pub(crate) handles: Handles,
    pub(crate) recorder: Arc<BackupRecorder>,
    /// Unset if this node has no backup schedule.
    pub(crate) schedule: Arc<OnceLock<Arc<BackupSchedule>>>,
    /// Limits the number of concurrent backups.
    running: Arc<Semaphore>,
}

/// A backup being streamed to a caller.
#[derive(Debug)]
pub struct BackupStream {
    /// The last Raft log index that the backup includes.
    pub index: u64,
    pub bytes: u64,
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    sent_bytes: u64,
    recorder: Arc<BackupRecorder>,
    record: BackupRecord,
}

impl BackupStream {
    /// Whether the caller should treat the backup as failed, because no recovery kit opens it.
    pub fn lacks_kit(&self) -> bool {
        self.recorder.lacks_kit(&self.record)
    }

    /// Returns the next encrypted chunk. The backup is incomplete and unusable if the stream yields
    /// an error or ends before `bytes` bytes.
    pub async fn next_chunk(&mut self) -> Option<io::Result<Bytes>> {
        let chunk = self.chunks.recv().await?;
        self.sent_bytes += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
        // Record before sending the last chunk, so that the caller's next request sees the record.
        if self.sent_bytes == self.bytes && !self.record.is_complete() {
            self.record.kind = BackupKind::Download;
            self.recorder.record(self.record.clone()).await;
        }
        Some(chunk)
    }
}

impl BackupService {
    pub(crate) fn new(handles: Handles) -> Self {
        Self {
            recorder: Arc::new(BackupRecorder::new(handles.clone())),
            handles,
            schedule: Arc::default(),
            running: Arc::new(Semaphore::new(MAX_CONCURRENT_BACKUPS)),
        }
    }

    /// Reads what this node's replica says about backups.
    pub(crate) fn state(&self) -> Result<BackupState, Error> {
        self.handles.local.read(|view| BackupState::read(view, view.index()))
    }

    pub(crate) fn check_not_diverged(&self) -> Result<(), Error> {
        if self.handles.replica.is_diverged() {
            return Err(Error::WrongState("this node's state differs from the cluster's".into()));
        }
        Ok(())
    }

    /// Starts a backup encrypted to `recipients`, which are all hybrid or all classic age keys.
    /// `file` is the name under which the caller will store it.
    pub async fn stream(
        &self,
        context: &RequestContext,
        recipients: &[String],
        file: Option<&str>,
    ) -> Result<BackupStream, Error> {
        // Catch up with the leader first, so that this node can authorize the request against its
        // local state.
        self.handles.cluster.catch_up(context.deadline).await?;
        let by = self
            .handles
            .requests
            .authorize_locally::<MakeBackup>(context)?
            .spend()
            .principal
            .clone();
        let request_id = context.request_id.clone();
        let recipients = parse_recipients(recipients)?;
        let file = file.map(parse_file_name).transpose()?;
        let running_permit = self.begin()?;
        let export = self
            .handles
            .replica
            .export(Instant::now() + SNAPSHOT_TIMEOUT)
            .await
            .map_err(|error| export_error(&error))?;

        let recorder = self.recorder.clone();
        let id = self.handles.local.environment().random_id()?;
        let contents = recorder::contents(&export).await;
        let record =
            BackupRecord { file, contents, ..recorder.describe_download(id, export.index())? };
        // Even a part of a backup contains keys, so record it before its first byte leaves.
        recorder.record(record.clone()).await;

        let (sender, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let pipe = ChunkWriter {
            chunk: Vec::with_capacity(CHUNK_BYTES),
            sender,
            handles: self.handles.clone(),
        };
        let mut encrypting = EncryptingWriter::start(&recipients, pipe)
            .map_err(|error| Error::Internal(error.to_string()))?;
        let index = export.index();
        let bytes = encrypting.length(export.bytes());
        tokio::task::spawn_blocking(move || {
            let _permit = running_permit;
            let sent = panics::contain(|| {
                let summary = export.copy_to(&mut encrypting)?;
                encrypting.finish()?.end()?;
                Ok(summary)
            });
            let outcome = match sent.unwrap_or_else(|panicked| Err(io::Error::other(panicked))) {
                Ok(summary) => {
                    let digest = summary.digest;
                    tracing::info!(%by, request_id, index, bytes, digest, "a backup was taken");
                    DownloadOutcome::Whole
                }
                // The caller sees the failure as a truncated response.
                Err(error) => {
                    tracing::warn!(%by, request_id, index, %error, "a backup was not taken");
                    DownloadOutcome::Broken
                }
            };
            BACKUP_STREAMS[outcome].inc();
        });
        Ok(BackupStream { index, bytes, chunks, sent_bytes: 0, recorder, record })
    }

    /// Reserves capacity for one backup until the returned permit is dropped.
    pub(crate) fn begin(&self) -> Result<OwnedSemaphorePermit, Error> {
        let full = |_| {
            Error::RateLimited(
                format!("{MAX_CONCURRENT_BACKUPS} backups are under way on this node").into(),
            )
        };
        Arc::clone(&self.running).try_acquire_owned().map_err(full)
    }
}

pub(crate) fn export_error(error: &SnapshotError) -> Error {
    match error {
        SnapshotError::Stopped => Error::ShuttingDown,
        SnapshotError::StorageFull => Error::StorageFull,
        SnapshotError::Timeout | SnapshotError::Unreadable(_) => Error::Internal(error.to_string()),
    }
}

fn parse_file_name(name: &str) -> Result<String, Error> {
    if (1..=BACKUP_FILE_NAME_MAX).contains(&name.len()) && is_plain_line(name) {
        return Ok(name.to_owned());
    }
    let message = format!("`file` must be one line of 1 to {BACKUP_FILE_NAME_MAX} bytes");
    Err(Error::invalid_field("file", message))
}

fn parse_recipients(recipients: &[String]) -> Result<Vec<Recipient>, Error> {
    let invalid_list = |error| Error::Invalid(format!("`recipients`: {error}").into());
    // Count first, because checking each key takes a scalar multiplication.
    if recipients.len() > BACKUP_RECIPIENTS_MAX {
        return Err(invalid_list(RecipientListError::Count(recipients.len())));
    }
    let parse = |(at, text): (usize, &String)| {
        text.trim()
            .parse()
            .map_err(|error| Error::Invalid(format!("`recipients[{at}]`: {error}").into()))
    };
    let parsed = recipients.iter().enumerate().map(parse).collect::<Result<Vec<_>, _>>()?;
    check_recipients(&parsed).map_err(invalid_list)?;
    Ok(parsed)
}

/// A writer that sends its data over a channel in chunks, blocking while the receiver is behind.
struct ChunkWriter {
    chunk: Vec<u8>,
    sender: mpsc::Sender<io::Result<Bytes>>,
    handles: Handles,
}

impl ChunkWriter {
    fn end(mut self) -> io::Result<()> {
        self.send_chunk()
    }

    fn send_chunk(&mut self) -> io::Result<()> {
        let chunk = std::mem::replace(&mut self.chunk, Vec::with_capacity(CHUNK_BYTES));
        let mut chunk = Ok(Bytes::from(chunk));
        let started_at = std::time::Instant::now();
        loop {
            match self.sender.try_send(chunk) {
                Ok(()) => return Ok(()),
                Err(TrySendError::Closed(_)) => {
                    return Err(io::Error::new(
                        io::ErrorKind::BrokenPipe,
                        "the caller disconnected",
                    ));
                }
                Err(TrySendError::Full(_)) if started_at.elapsed() > STALL_TIMEOUT => {
                    return Err(io::Error::new(
                        io::ErrorKind::TimedOut,
                        "the caller stopped reading",
                    ));
                }
                Err(TrySendError::Full(_)) if self.handles.cluster.is_draining() => {
                    return Err(io::Error::other("this node is shutting down"));
                }
                Err(TrySendError::Full(unsent)) => chunk = unsent,
            }
            // Poll, because the channel has no blocking send with a timeout. This runs on a
            // blocking thread, so sleeping is safe.
            std::thread::sleep(SEND_RETRY_DELAY);
        }
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.chunk.extend_from_slice(bytes);
        if self.chunk.len() >= CHUNK_BYTES {
            self.send_chunk()?;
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
    fn invalid_recipient_is_reported_by_index_and_never_echoed() {
        let good = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p".to_owned();
        assert_eq!(parse_recipients(std::slice::from_ref(&good)).unwrap()[0].to_string(), good);
        let secret =
            "AGE-SECRET-KEY-1QQPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGPQYQSZQGP".to_owned();
        let Err(Error::Invalid(reason)) = parse_recipients(&[good.clone(), secret]) else {
            panic!("a secret key must be rejected as a recipient")
        };
        assert!(reason.contains("recipients[1]") && !reason.contains("QQPQ"), "{reason}");
        assert!(parse_recipients(&[]).is_err());
        assert!(parse_recipients(&vec![good; BACKUP_RECIPIENTS_MAX + 1]).is_err());
    }
}
