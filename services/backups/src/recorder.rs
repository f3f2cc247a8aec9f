//! Records this node's backups in the replicated state.
//!
//! A backup never fails because it cannot be recorded. Its record waits in memory while the cluster
//! has no leader or no disk space. After a restart, the node finds its scheduled backups again in
//! their destination.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use backup_store::BackupName;
use backup_store::messages::{ChainReport, ChainRpc, VerifiedBackup};
use model::{
    BackupContents, BackupKind, BackupRecord, Change, RecordBackup, RecordBackupChain,
    RecordBackupDestination, RecordBackupProgress, Reject, SuccessionCause, view,
};
use model_types::{ClusterId, Lineage, NodeId, Time};
use pipeline::Error;
use raft_store::backup::SnapshotExport;
use tokio::time::{Instant, timeout};

use crate::handles::Handles;
use crate::lock;
use crate::step::BackupState;

/// How long a backup waits for its record to commit.
const COMMIT_WAIT: Duration = Duration::from_secs(2);
/// How long the leader waits for a change to commit.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const PENDING_MAX: usize = 10_000;
const PAGE_SIZE: usize = 1_000;

/// Sends the records of backups to the leader.
#[derive(Debug)]
pub(crate) struct BackupRecorder {
    handles: Handles,
    pending: Mutex<VecDeque<BackupRecord>>,
    /// The last result of [`Self::newest_scheduled`], from which the next search continues.
    newest_scheduled: Mutex<Option<BackupRecord>>,
}

impl BackupRecorder {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles, pending: Mutex::default(), newest_scheduled: Mutex::default() }
    }

    /// Commits a record, or leaves it to the background task if that fails or takes long.
    pub(crate) async fn record(&self, backup: BackupRecord) {
        if !matches!(timeout(COMMIT_WAIT, self.send(&backup)).await, Ok(Ok(()))) {
            self.enqueue(backup);
        }
    }

    pub(crate) fn enqueue(&self, backup: BackupRecord) {
        if self.handles.local.read(|view| view::knows_backup(view, &backup)).unwrap_or(false) {
            return;
        }
        let mut pending = lock(&self.pending);
        if backup.contents.is_none()
            && pending.iter().any(|known| known.id == backup.id && known.kind == backup.kind)
        {
            return;
        }
        pending.push_back(backup);
        if pending.len() > PENDING_MAX {
            let dropped = pending.pop_front();
            tracing::warn!(?dropped, "too many backups wait to be recorded: dropped the oldest");
        }
    }

    /// Returns the newest complete backup of this cluster that still waits to be recorded.
    pub(crate) fn newest_pending(&self) -> Option<BackupRecord> {
        let cluster = self.cluster().ok()?;
        let pending = lock(&self.pending);
        let own = pending.iter().filter(|backup| backup.is_complete() && backup.cluster == cluster);
        own.max_by_key(|backup| backup.recency()).cloned()
    }

    /// Returns the record of this cluster's newest scheduled backup that counts.
    pub(crate) fn newest_scheduled(
        &self,
        state: &BackupState,
    ) -> Result<Option<BackupRecord>, Error> {
        let mut newest = lock(&self.newest_scheduled);
        self.handles.local.read(|view| {
            // A restored cluster would otherwise search all of its predecessors' records each time.
            if state.newest_backup_index == 0 {
                return Ok(None);
            }
            // A backup is recorded before its chain is.
            if let Some(known) = &*newest
                && view::is_chain_unconfirmed(view, known.index)?
            {
                *newest = None;
            }
            let mut after = newest.clone();
            loop {
                let page = view::backups(view, after.as_ref(), PAGE_SIZE)?;
                for backup in &page {
                    if (backup.kind, backup.cluster) == (BackupKind::Scheduled, state.cluster)
                        && state.newest([file_of(backup)]).is_some()
                        && !view::is_chain_unconfirmed(view, backup.index)?
                    {
                        *newest = Some(backup.clone());
                    }
                }
                if page.len() < PAGE_SIZE {
                    // The node that wrote the backup may have completed its record since.
                    let current = newest.as_ref().map(|known| view::stored_backup(view, known));
                    return Ok(current.transpose()?.flatten());
                }
                after = page.into_iter().next_back();
            }
        })
    }

    /// Background task that sends the pending records, oldest first.
    pub(crate) async fn run(&self) {
        if let Err(error) = self.enqueue_restored() {
            tracing::warn!(%error, "cannot record the backup that this cluster was restored from");
        }
        loop {
            let next = lock(&self.pending).front().cloned();
            match next {
                Some(backup) if self.send(&backup).await.is_ok() => {
                    lock(&self.pending).retain(|pending| *pending != backup);
                }
                Some(_) | None => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// A backup cannot contain its own record, so a restored cluster must add it.
    fn enqueue_restored(&self) -> Result<(), Error> {
        for succession in self.handles.local.read(|view| view::successions(view))? {
            let model::Succession { cause, from, index, at, .. } = succession;
            if cause == SuccessionCause::Restored {
                self.enqueue(self.describe(from.0, BackupKind::Restored, from, index, at));
            }
        }
        Ok(())
    }

    async fn send(&self, backup: &BackupRecord) -> Result<(), Error> {
        let local = &self.handles.local;
        if local.read(|view| view::knows_backup(view, backup))? {
            return Ok(());
        }
        match self.handles.cluster.leader()? {
            leader if leader == local.node_id() => self.commit(leader, backup.clone()).await,
            leader => {
                self.handles.cluster.record_backup(leader, backup.clone()).await?;
                // Only the record tells this node that the file in a bucket is its cluster's.
                self.handles.cluster.catch_up(Instant::now() + COMMIT_WAIT).await
            }
        }
    }

    /// On the leader, commits a record in the name of the member that sent it.
    pub(crate) async fn commit(&self, node: NodeId, backup: BackupRecord) -> Result<(), Error> {
        let member = self.handles.local.read(|view| view::member(view, node))?;
        let node_name = member.ok_or(Error::Forbidden)?.name;
        let change = RecordBackup(BackupRecord { node, node_name, ..backup });
        match self.handles.system.propose(change, Instant::now() + COMMIT_TIMEOUT).await? {
            Ok(()) | Err(Reject::AlreadyExists(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }

    /// Whether a backup must be reported as failed, because no recovery kit opens it.
    pub(crate) fn lacks_kit(&self, backup: &BackupRecord) -> bool {
        backup.contents.as_ref().is_some_and(|contents| contents.kits.is_empty())
            && !self.handles.local.read(|view| view::is_development(view)).unwrap_or(false)
    }

    /// Describes a download that starts now.
    pub(crate) fn describe_download(
        &self,
        id: [u8; 16],
        index: u64,
    ) -> Result<BackupRecord, Error> {
        let now = self.handles.local.now();
        Ok(self.describe(id, BackupKind::StartedDownload, self.cluster()?, index, now))
    }

    /// Describes a scheduled backup by its file name alone, so that all nodes that share a
    /// destination give it the same id.
    pub(crate) fn describe_file(&self, file: &VerifiedBackup, cluster: ClusterId) -> BackupRecord {
        let name = BackupName::new(self.lineage(), file.at, file.index).to_string();
        let digest = crypto::sha256(name.as_bytes());
        let id = std::array::from_fn(|at| digest[at]);
        let backup = self.describe(id, BackupKind::Scheduled, cluster, file.index, file.at);
        BackupRecord { file: Some(name), ..backup }
    }

    /// Returns the cluster that made a scheduled backup, if the backup is recorded.
    pub(crate) fn recorded_cluster(
        &self,
        file: &VerifiedBackup,
    ) -> Result<Option<ClusterId>, Error> {
        let backup = self.describe_file(file, self.cluster()?);
        // A record leaves the queue only after it is committed, so look there first.
        let pending = lock(&self.pending).iter().rfind(|known| known.id == backup.id).cloned();
        let stored = self.handles.local.read(|view| view::stored_backup(view, &backup))?;
        Ok(pending.or(stored).map(|known| known.cluster))
    }

    /// Infers the cluster of a scheduled backup from before release 0.5, whose file names none.
    pub(crate) fn infer_cluster(&self, file: &VerifiedBackup) -> Result<Option<ClusterId>, Error> {
        if let Some(cluster) = self.recorded_cluster(file)? {
            return Ok(Some(cluster));
        }
        let successions = self.handles.local.read(|view| view::successions(view))?;
        // File names have the time in whole seconds.
        let later = successions
            .iter()
            .find(|next| file.index <= next.index || file.at.0 / 1000 < next.at.0 / 1000);
        // In a restored cluster, a later backup may be from a predecessor that is still running.
        let is_own = successions.is_empty();
        Ok(later.map(|next| next.from).or(is_own.then_some(self.cluster()?)))
    }

    /// Commits a report about a chain, and waits until this node has applied it.
    pub(crate) async fn report_chain(&self, report: ChainReport) -> Result<(), Error> {
        let change = match &report {
            ChainReport::Destination(report) => Some(RecordBackupDestination(report.clone())),
            ChainReport::Begun(_) | ChainReport::Stored(_) => None,
        };
        // Until every member is upgraded, the cluster remembers nothing about destinations.
        let format = self
            .handles
            .local
            .read(|view| view::cluster(view))?
            .map_or(0, |cluster| cluster.format);
        if change.is_some_and(|change| Change::from(change).check_format(format).is_err()) {
            return Ok(());
        }
        let cluster = &self.handles.cluster;
        let leader = cluster.leader()?;
        if leader == self.handles.local.node_id() {
            return self.commit_chain(report).await;
        }
        let send = async {
            cluster.send(leader, ChainRpc::Report(report)).await?;
            cluster.catch_up(Instant::now() + COMMIT_WAIT).await
        };
        timeout(COMMIT_WAIT, send).await.unwrap_or(Err(Error::OutcomeUnknown))
    }

    /// On the leader, commits a report about a chain. A repeated or outdated report is not an error,
    /// because its sender next reads from the state how to continue.
    pub(crate) async fn commit_chain(&self, report: ChainReport) -> Result<(), Error> {
        let system = &self.handles.system;
        let deadline = Instant::now() + COMMIT_WAIT;
        let outcome = match report {
            ChainReport::Begun(chain) => {
                system.propose(RecordBackupChain(*chain), deadline).await?
            }
            ChainReport::Stored(head) => {
                system.propose(RecordBackupProgress(head), deadline).await?
            }
            ChainReport::Destination(report) => {
                system.propose(RecordBackupDestination(report), deadline).await?
            }
        };
        match outcome {
            Ok(()) | Err(Reject::AlreadyExists(_) | Reject::WrongState(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }

    fn describe(
        &self,
        id: [u8; 16],
        kind: BackupKind,
        cluster: ClusterId,
        index: u64,
        at: Time,
    ) -> BackupRecord {
        let node = self.handles.local.node_id();
        let node_name = self.handles.local.node().name.clone();
        BackupRecord { id, kind, cluster, index, at, node, node_name, file: None, contents: None }
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.handles.local.lineage()
    }

    pub(crate) fn cluster(&self) -> Result<ClusterId, Error> {
        let cluster = self.handles.local.read(|view| view::cluster(view))?;
        Ok(cluster.ok_or(Reject::Uninitialised)?.id)
    }
}

/// Describes a recorded backup. The record does not have its size.
pub(crate) fn file_of(backup: &BackupRecord) -> VerifiedBackup {
    VerifiedBackup { at: backup.at, index: backup.index, bytes: 0 }
}

/// Reads the covering kits from the snapshot itself, because the state may have moved on. If the
/// snapshot is unreadable, copying it reports the error.
pub(crate) async fn contents(export: &SnapshotExport) -> Option<BackupContents> {
    let records = export.records().ok()?;
    let kits =
        tokio::task::spawn_blocking(move || view::covering_kits(&records)).await.ok()?.ok()?;
    Some(BackupContents { state_digest: export.digest(), kits })
}
