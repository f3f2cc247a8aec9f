//! A node's configuration for scheduled and continuous backup.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use backup_store::Destination;
use crypto::backup::Recipient;
use pipeline::Error;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How long a folder may take to list its files or to store an increment.
pub(crate) const FOLDER_TIMEOUT: Duration = Duration::from_secs(10);

/// A call to a network share that hangs cannot be cancelled, so this limits the threads it can take.
static BLOCKING_CALLS: Semaphore = Semaphore::const_new(1_000);

/// A node's configuration for scheduled backups.
#[derive(Clone, Debug)]
pub struct BackupSchedule {
    pub interval: Duration,
    pub destination: Destination,
    /// The number of full backups to retain in a folder.
    pub keep: usize,
    pub recipients: Vec<Recipient>,
    /// Whether to archive the audit log next to the backups.
    pub audit: bool,
    /// Whether to write increments between full backups.
    pub continuous: bool,
    /// Whether the operator accepts backups that no recovery kit opens.
    pub without_kit: bool,
}

impl BackupSchedule {
    /// Identifies the set of recipients, in whatever order they are configured.
    pub(crate) fn recipients_hash(&self) -> [u8; 32] {
        let recipients: BTreeSet<_> = self.recipients.iter().map(ToString::to_string).collect();
        crypto::sha256(String::from_iter(recipients).as_bytes())
    }

    /// Like [`Self::run_blocking`], but stops waiting for a folder that hangs. The work may still
    /// finish later. Requests to a bucket have their own timeouts.
    pub(crate) async fn run_with_timeout<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let limit = self.destination.as_folder().map_or(Duration::MAX, |_| FOLDER_TIMEOUT);
        self.run_within(limit, work).await
    }

    /// Like [`Self::run_blocking`], but stops waiting after `limit`.
    pub(crate) async fn run_within<T: Send + 'static>(
        self: &Arc<Self>,
        limit: Duration,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let timed_out = |_| self.error(&format_args!("no response within {} s", limit.as_secs()));
        timeout(limit, self.run_blocking(work)).await.map_err(timed_out)?
    }

    /// Runs I/O on a thread of its own, so that a destination that hangs delays neither other tasks
    /// nor the node's exit. An error names the destination. The caller must limit the wait.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let permit = BLOCKING_CALLS.acquire().await;
        let schedule = Arc::clone(self);
        let (sender, result) = tokio::sync::oneshot::channel();
        let task: Box<dyn FnOnce() + Send> = Box::new(move || {
            let _permit = permit;
            let done = panics::contain(|| work(&schedule));
            drop(sender.send(done.unwrap_or_else(|panicked| Err(io::Error::other(panicked)))));
        });
        let thread = std::thread::Builder::new().name("backup".into());
        thread.spawn(task).map_err(|error| self.error(&error))?;
        result.await.map_err(|_| Error::ShuttingDown)?.map_err(|error| self.error(&error))
    }

    pub(crate) fn error(&self, cause: &dyn Display) -> Error {
        Error::Internal(format!("{}: {cause}", self.destination))
    }
}
