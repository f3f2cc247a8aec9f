//! Writes one scheduled full backup, starts its chain, and deletes the backups that have expired.
//!
//! A node has only public keys and cannot decrypt its backups. "Verified" therefore means that all
//! records were checked against the state digest before encryption, and that the file was read back
//! unchanged or matched its checksum in the bucket. To prove that a backup can be restored, run
//! `backup verify` with the private key.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use backup_store::messages::VerifiedBackup;
use backup_store::{BackupName, ChainName, Fill, Retention};
use crypto::backup::EncryptingWriter;
use model::{BackupRecord, view};
use model_types::ClusterId;
use pipeline::Error;
use raft_store::backup::SnapshotExport;
use tokio::time::Instant;

use crate::config::BackupSchedule;
use crate::increments::IncrementWriter;
use crate::inventory::Inventory;
use crate::metrics::BACKUP_SECONDS;
use crate::recorder;
use crate::stream::{BackupService, SNAPSHOT_TIMEOUT, export_error};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// What a node needs to write a scheduled backup.
#[derive(Clone, Debug)]
pub(crate) struct FullBackupWriter {
    pub(crate) service: BackupService,
    pub(crate) schedule: Arc<BackupSchedule>,
    /// `None` unless the backup is continuous.
    pub(crate) increments: Option<Arc<IncrementWriter>>,
}

impl FullBackupWriter {
    /// Returns the stored backup, and the outcome of starting its chain and applying the retention.
    pub(crate) async fn write(&self) -> Result<(VerifiedBackup, Result<(), Error>), Error> {
        let BackupService { handles, recorder, .. } = &self.service;
        self.service.check_not_diverged()?;
        let _running = self.service.begin()?;
        let started_at = Instant::now();
        // A snapshot is expensive, so first make sure that the destination responds.
        self.schedule.run_with_timeout(|schedule| schedule.destination.list("", None)).await?;
        handles.cluster.catch_up(started_at + CATCH_UP_TIMEOUT).await?;
        // Increments can follow only a backup that contains their secret.
        let progress = handles.local.read(|view| view::backup_progress(view))?;
        let increments = self.increments.as_ref().filter(|_| progress.is_some());
        let _journal = increments.map(|increments| increments.hold_journal());
        let export = handles.replica.export(started_at + SNAPSHOT_TIMEOUT).await;
        let export = export.map_err(|error| export_error(&error))?;
        // A large snapshot takes minutes.
        self.service.check_not_diverged()?;

        let cluster = recorder.cluster()?;
        let at = handles.local.now();
        let name = BackupName::new(handles.local.lineage(), at, export.index());
        let digest = export.digest();
        let contents = recorder::contents(&export).await;
        let writer = self.clone();
        let bytes =
            self.schedule.run_blocking(move |_| writer.store(name, cluster, export)).await?;
        BACKUP_SECONDS.record(started_at.elapsed());
        let backup = VerifiedBackup { at, index: name.index, bytes };
        recorder
            .record(BackupRecord { contents, ..recorder.describe_file(&backup, cluster) })
            .await;

        let started = match increments {
            Some(writer) => {
                writer.begin_chain(ChainName { base: name, cluster }, bytes, &digest).await
            }
            None => Ok(()),
        };
        // The old chain stays while it has changes that the new one lacks.
        let current = handles.local.read(|view| view::backup_progress(view))?;
        let heads = [progress, current].into_iter().filter_map(|progress| progress?.head);
        let needed = heads.filter(|head| started.is_err() || head.index > name.index);
        let deleted = self.delete_expired(name, needed.map(|head| head.base_index).collect()).await;
        Ok((backup, started.and(deleted)))
    }

    fn store(
        &self,
        name: BackupName,
        cluster: ClusterId,
        export: SnapshotExport,
    ) -> io::Result<u64> {
        let handles = &self.service.handles;
        let BackupSchedule { destination, recipients, .. } = &*self.schedule;
        let write = |path: &str, fill: Fill<'_>| {
            let encrypt = |target: &mut dyn Write| {
                let target = CancellableWriter { target, stop: &|| handles.cluster.is_draining() };
                let mut target =
                    EncryptingWriter::start_labelled(recipients, Some(cluster), target)?;
                fill(&mut target)?;
                target.finish()?.flush()
            };
            destination.write(
                path,
                &format!("{cluster}-{}", handles.local.node_id()),
                Box::new(encrypt),
            )
        };
        write(&name.to_string(), Box::new(|mut target| export.copy_to(&mut target).map(drop)))
    }

    /// Applies the retention to a folder, but keeps the backups at the log indexes `needed`.
    async fn delete_expired(&self, newest: BackupName, needed: Vec<u64>) -> Result<(), Error> {
        if self.schedule.destination.as_folder().is_none() {
            return Ok(());
        }
        let recorder = Arc::clone(&self.service.recorder);
        let now = self.service.handles.local.now();
        let node = self.service.handles.local.node_id();
        let delete = move |schedule: &BackupSchedule| {
            // Releases before 0.5 used this temporary file, which a crash may have left behind.
            schedule.destination.discard(&format!(".strongroom-{node}.tmp"))?;
            let inventory = Inventory::read(&schedule.destination, &recorder)?;
            let retention = Retention { keep: schedule.keep, interval: schedule.interval };
            let mut expired = retention.expired(inventory.own().map(|own| own.name).collect(), now);
            expired.retain(|name| !needed.contains(&name.index) && *name != newest);
            inventory.delete(&schedule.destination, &expired, newest.index)
        };
        self.schedule.run_blocking(delete).await
    }
}

/// A writer that fails once the node starts shutting down.
struct CancellableWriter<'a> {
    target: &'a mut dyn Write,
    stop: &'a dyn Fn() -> bool,
}

impl Write for CancellableWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if (self.stop)() {
            return Err(io::Error::other("this node is shutting down"));
        }
        self.target.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}
