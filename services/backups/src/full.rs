//! Builds and stores scheduled full backups, and deletes those that have expired.
//!
//! A node has only public keys and cannot decrypt its backups. "Verified" therefore means that all
//! records were checked against the state digest before encryption, and that the file was read back
//! unchanged or matched its checksum in the bucket. To prove that a backup can be restored, run
//! `backup verify` with the private key.

use std::io::{self, Write};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use backup_store::messages::VerifiedBackup;
use backup_store::{BackupName, Retention};
use crypto::backup::EncryptingWriter;
use model::{BackupContents, BackupRecord, view};
use pipeline::Error;
use raft_store::backup::SnapshotExport;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout};

use crate::config::BackupSchedule;
use crate::handles::Handles;
use crate::inventory::Inventory;
use crate::metrics::BACKUP_SECONDS;
use crate::step::{Failure, Snapshot};
use crate::stream::{BackupService, SNAPSHOT_TIMEOUT, export_error};
use crate::{lock, recorder};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Deleting a chain's thousands of increments is slow on a network share.
const DELETE_TIMEOUT: Duration = Duration::from_mins(1);
/// How many writes of a full backup may hang at once. Each keeps its snapshot on the disk.
const HANGING_WRITES_MAX: usize = 4;

/// Performs the actions of a full backup.
#[derive(Debug)]
pub(crate) struct FullBackupWriter {
    service: BackupService,
    schedule: Arc<BackupSchedule>,
    prepared: Mutex<Option<PreparedBackup>>,
    /// A write holds one of these locks, which names its temporary file. An abandoned write may go
    /// on at any time, so the next one must not use the same file.
    temporary_files: [Arc<tokio::sync::Mutex<()>>; HANGING_WRITES_MAX],
}

#[derive(Debug)]
struct PreparedBackup {
    export: SnapshotExport,
    file: VerifiedBackup,
    contents: Option<BackupContents>,
    started_at: Instant,
    _running: OwnedSemaphorePermit,
}

impl FullBackupWriter {
    pub(crate) fn new(service: BackupService, schedule: Arc<BackupSchedule>) -> Self {
        Self { service, schedule, prepared: Mutex::default(), temporary_files: Default::default() }
    }

    /// Builds a snapshot, and keeps it for [`Self::store`].
    pub(crate) async fn prepare(&self) -> Result<Snapshot, Error> {
        let handles = &self.service.handles;
        self.service.check_not_diverged()?;
        let running = self.service.begin()?;
        let started_at = Instant::now();
        handles.cluster.catch_up(started_at + CATCH_UP_TIMEOUT).await?;
        let export = handles.replica.export(started_at + SNAPSHOT_TIMEOUT).await;
        let export = export.map_err(|error| export_error(&error))?;
        // A large snapshot takes minutes.
        self.service.check_not_diverged()?;
        let records = export.records().map_err(|error| Error::Internal(error.to_string()))?;
        let snapshot = Snapshot {
            index: export.index(),
            at: view::now(&records)?,
            bytes: export.bytes(),
            digest: export.digest(),
            has_increment_secret: view::increment_secret(&records)?.is_some(),
        };
        let file = VerifiedBackup { at: snapshot.at, index: snapshot.index, bytes: 0 };
        let contents = recorder::contents(&export).await;
        *lock(&self.prepared) =
            Some(PreparedBackup { export, file, contents, started_at, _running: running });
        Ok(snapshot)
    }

    /// Stores and records the prepared snapshot.
    pub(crate) async fn store(
        &self,
        name: BackupName,
        stall_timeout: Duration,
    ) -> Result<VerifiedBackup, Failure> {
        let BackupService { handles, recorder, .. } = &self.service;
        let prepared = lock(&self.prepared).take().expect("the steps build a snapshot first");
        let cluster = recorder.cluster()?;
        let mut temporary_files = self.temporary_files.iter().enumerate();
        let free = temporary_files
            .find_map(|(number, file)| Some((number, Arc::clone(file).try_lock_owned().ok()?)));
        let (number, temporary_file) = free.ok_or_else(|| {
            Failure::destination(self.schedule.error(&"the writes of earlier backups still hang"))
        })?;
        let suffix = if number == 0 { String::new() } else { format!("-{number}") };
        let writer = format!("{cluster}-{}{suffix}", handles.local.node_id());
        let written = Arc::new(AtomicU64::new(0));
        let watch = WriteWatch { written: Arc::downgrade(&written), handles: handles.clone() };
        let export = prepared.export;
        let mut write = pin!(self.schedule.run_blocking(move |schedule| {
            let _temporary_file = temporary_file;
            let encrypt = |target: &mut dyn Write| {
                let target = WatchedWriter { target, watch };
                let mut target =
                    EncryptingWriter::start_labelled(&schedule.recipients, Some(cluster), target)?;
                export.copy_to(&mut target)?;
                target.finish()?.flush()
            };
            schedule.destination.write(&name.to_string(), &writer, Box::new(encrypt))
        }));
        // Each request to a bucket has its own timeout.
        let limit = self.schedule.destination.as_folder().map_or(Duration::MAX, |_| stall_timeout);
        let bytes = loop {
            let before = written.load(Ordering::Relaxed);
            match timeout(limit, &mut write).await {
                Ok(result) => break result.map_err(Failure::destination)?,
                Err(_) if written.load(Ordering::Relaxed) > before => {}
                Err(_) => {
                    let cause = format!("no progress within {} s", limit.as_secs());
                    return Err(Failure::Stalled(self.schedule.error(&cause).to_string()));
                }
            }
        };
        BACKUP_SECONDS.record(prepared.started_at.elapsed());
        let backup = VerifiedBackup { bytes, ..prepared.file };
        let contents = prepared.contents;
        let record = BackupRecord { contents, ..recorder.describe_file(&backup, cluster) };
        // The steps go on as after a success, because a surviving HSM opens the file.
        if recorder.lacks_kit(&record) && !self.schedule.without_kit {
            tracing::error!(error = crate::view::NO_KIT, "a scheduled backup failed");
            crate::metrics::BACKUP_FAILURES.inc();
        }
        recorder.record(record).await;
        Ok(backup)
    }

    /// Applies the retention to a folder, but keeps the backups at the log indexes `needed`.
    pub(crate) async fn delete_expired(
        &self,
        newest: BackupName,
        needed: Vec<u64>,
    ) -> Result<(), Error> {
        let recorder = Arc::clone(&self.service.recorder);
        let now = self.service.handles.local.read(|view| view::now(view))?;
        let node = self.service.handles.local.node_id();
        let delete = move |BackupSchedule { destination, keep, interval, .. }: &BackupSchedule| {
            // Releases before 0.5 used this temporary file, which a crash may have left behind.
            destination.discard(&format!(".strongroom-{node}.tmp"))?;
            let inventory = Inventory::read(destination, &destination.list("", None)?, &recorder)?;
            let retention = Retention { keep: *keep, interval: *interval };
            let mut expired = retention.expired(inventory.own().map(|own| own.name).collect(), now);
            // This call may have hung while other nodes started newer chains.
            expired.retain(|name| !needed.contains(&name.index) && name.index < newest.index);
            inventory.delete(destination, &expired, &needed, newest.index)
        };
        self.schedule.run_within(DELETE_TIMEOUT, delete).await
    }
}

struct WriteWatch {
    /// The number of bytes so far. It is gone once the task has stopped waiting for the write.
    written: Weak<AtomicU64>,
    handles: Handles,
}

/// A writer that shows its progress, and fails once it is abandoned or the node starts shutting down.
struct WatchedWriter<'a> {
    target: &'a mut dyn Write,
    watch: WriteWatch,
}

impl Write for WatchedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.watch.handles.cluster.is_draining() {
            return Err(io::Error::other("this node is shutting down"));
        }
        let count = self.target.write(bytes)?;
        let written = self.watch.written.upgrade().ok_or(io::ErrorKind::TimedOut)?;
        written.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}
