//! One member's part in scheduled backups: it takes a backup when the leader asks for one, and
//! reports on its destination.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use backup_store::messages::{BackupStatus, ChainStatus, VerifiedBackup};
use model_types::ClusterId;
use pipeline::Error;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::archives::AuditArchiver;
use crate::config::BackupSchedule;
use crate::full::FullBackupWriter;
use crate::increments::IncrementWriter;
use crate::inventory::Inventory;
use crate::lock;
use crate::metrics::{BACKUP_FAILURES, BACKUP_INTERVAL, BACKUP_LAST_VERIFIED};
use crate::stream::BackupService;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many backups of other clusters the status names.
const FOREIGN_NAMES_MAX: usize = 5;
/// The cluster in the record of a backup whose origin is unknown. It may contain any key.
const UNKNOWN_CLUSTER: ClusterId = ClusterId([0; 16]);

/// Why the leader asks for a full backup.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum BackupReason {
    Schedule,
    NewChain,
}

/// The backups of a node that has a backup schedule.
#[derive(Debug)]
pub(crate) struct MemberBackups {
    writer: FullBackupWriter,
    pub(crate) archiver: AuditArchiver,
    status: Mutex<BackupStatus>,
    chain_status: Mutex<ChainStatus>,
    backup_failed: Notify,
}

impl MemberBackups {
    pub(crate) fn new(service: BackupService, schedule: BackupSchedule) -> Self {
        BACKUP_INTERVAL.set(schedule.interval.as_secs_f64());
        publish_metric(None);
        let status = BackupStatus {
            interval_ms: u64::try_from(schedule.interval.as_millis()).ok(),
            ..BackupStatus::default()
        };
        let chain_status = ChainStatus {
            is_continuous: schedule.continuous,
            destination: Some(schedule.destination.to_string()),
            is_bucket: schedule.destination.as_folder().is_none(),
            target: Some(Box::new(schedule.destination.target(&schedule.recipients))),
            ..ChainStatus::default()
        };
        let schedule = Arc::new(schedule);
        let increments = schedule
            .continuous
            .then(|| Arc::new(IncrementWriter::new(service.clone(), Arc::clone(&schedule))));
        let archiver = AuditArchiver::new(service.clone(), Arc::clone(&schedule));
        let writer = FullBackupWriter { service, schedule, increments };
        let member = Self {
            writer,
            archiver,
            status: status.into(),
            chain_status: chain_status.into(),
            backup_failed: Notify::new(),
        };
        // List the existing backups before this node reports its status. Otherwise the leader would
        // conclude that there are none, and start an unnecessary full backup.
        let destination = &member.writer.schedule.destination;
        if destination.as_folder().is_some()
            && let Ok(inventory) = Inventory::read(destination, &member.writer.service.recorder)
        {
            member.adopt(&inventory);
        }
        member
    }

    pub(crate) fn increments(&self) -> Option<&IncrementWriter> {
        self.writer.increments.as_deref()
    }

    pub(crate) fn status(&self) -> BackupStatus {
        lock(&self.status).clone()
    }

    pub(crate) fn chain_status(&self) -> ChainStatus {
        let failure = self.increments().and_then(IncrementWriter::failure);
        ChainStatus { failure, ..lock(&self.chain_status).clone() }
    }

    /// Runs this member's background tasks.
    pub(crate) async fn run(&self) {
        let increments = async {
            if let Some(writer) = self.increments() {
                writer.run().await;
            }
        };
        tokio::join!(self.watch_destination(), increments, Box::pin(self.archiver.run()));
    }

    async fn watch_destination(&self) {
        match self.writer.schedule.destination.as_folder() {
            Some(_) => self.watch_folder().await,
            None => self.watch_bucket().await,
        }
    }

    /// Lists a bucket at startup and after a failed backup, because an upload that seemed to fail
    /// may have stored keys that a destruction certificate must account for.
    async fn watch_bucket(&self) {
        loop {
            if let Ok(inventory) = self.inventory().await {
                self.adopt(&inventory);
                self.backup_failed.notified().await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls a folder, so that a missing one raises a warning before the next backup is due.
    async fn watch_folder(&self) {
        let FullBackupWriter { service, schedule, .. } = &self.writer;
        let mut known = None;
        loop {
            let listing =
                schedule.run_blocking(|schedule| schedule.destination.list("", None)).await;
            service.handles.cluster.report_folder(listing.as_ref().map(drop));
            if let Some(listing) = listing.ok().filter(|listing| known.as_ref() != Some(listing))
                && let Ok(inventory) = self.inventory().await
            {
                let names = inventory.foreign().map(|backup| backup.name.to_string());
                let mut status = lock(&self.chain_status);
                status.foreign_names = names.take(FOREIGN_NAMES_MAX).collect();
                status.foreign_count = inventory.foreign().count() as u64;
                known = Some(listing);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn inventory(&self) -> Result<Inventory, Error> {
        let recorder = Arc::clone(&self.writer.service.recorder);
        let read =
            move |schedule: &BackupSchedule| Inventory::read(&schedule.destination, &recorder);
        self.writer.schedule.run_blocking(read).await
    }

    /// Records the backups that the destination already has, and continues the schedule from them.
    fn adopt(&self, inventory: &Inventory) {
        let recorder = &self.writer.service.recorder;
        for backup in &inventory.backups {
            let cluster = backup.cluster.unwrap_or(UNKNOWN_CLUSTER);
            recorder.enqueue(recorder.describe_file(&backup.file, cluster));
        }
        let mut status = lock(&self.status);
        status.last = status.last.max(inventory.own().map(|backup| backup.file).max());
        publish_metric(status.last);
    }

    /// Starts a full backup, without waiting for it to finish.
    pub(crate) fn begin(self: Arc<Self>, reason: BackupReason) -> Result<(), Error> {
        if std::mem::replace(&mut lock(&self.status).running, true) {
            return Err(Error::WrongState("a backup is already running".into()));
        }
        tokio::spawn(async move {
            let (backup, outcome) = match self.writer.write().await {
                Ok((backup, outcome)) => (Some(backup), outcome),
                Err(error) => (None, Err(error)),
            };
            self.finish(reason, backup, outcome);
        });
        Ok(())
    }

    fn finish(
        &self,
        reason: BackupReason,
        backup: Option<VerifiedBackup>,
        outcome: Result<(), Error>,
    ) {
        let failure = outcome.err().map(|error| {
            tracing::error!(%error, ?reason, "a scheduled backup failed");
            BACKUP_FAILURES.inc();
            self.backup_failed.notify_one();
            (self.writer.service.handles.local.now(), error.to_string())
        });
        lock(&self.chain_status).start_failure.clone_from(&failure);
        let mut status = lock(&self.status);
        status.running = false;
        // The old chain may recover, so a failed attempt to replace it must not stay in the status.
        if reason == BackupReason::Schedule || backup.is_some() {
            status.failed = failure;
        }
        if let Some(VerifiedBackup { index, bytes, .. }) = backup {
            tracing::info!(index, bytes, ?reason, "a scheduled backup finished");
            status.last = backup;
            publish_metric(backup);
        }
    }
}

fn publish_metric(last: Option<VerifiedBackup>) {
    let at = Duration::from_millis(last.map_or(0, |last| last.at.0));
    BACKUP_LAST_VERIFIED.set(at.as_secs_f64());
}
