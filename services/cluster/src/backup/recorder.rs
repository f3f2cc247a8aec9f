//! Records this node's backups in the replicated state.
//!
//! A backup never fails because it cannot be recorded. Its record waits in memory while the cluster
//! has no leader, no disk space or an older state format. After a restart, the node finds its
//! scheduled backups again in their folder.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::{
    BackupContents, BackupKind, BackupRecord, FORMAT_6, RecordBackup, Reject, SuccessionCause, view,
};
use model_types::{ClusterId, NodeId, Time};
use pipeline::Error;
use raft_store::backup::SnapshotExport;
use tokio::time::{Instant, timeout};

use super::folder;
use crate::handles::Handles;
use crate::lock::lock;
use crate::peer::client::{LEADER_RPC_TIMEOUT, LeaderLocation, PeerClient};
use crate::protocol::{PeerRpc, VerifiedBackup};

/// How long a backup waits for its record to commit.
const COMMIT_WAIT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const PENDING_MAX: usize = 10_000;

/// Sends the records of backups to the leader.
#[derive(Debug)]
pub(crate) struct BackupRecorder {
    handles: Handles,
    peer_client: PeerClient,
    pending: Mutex<VecDeque<BackupRecord>>,
}

impl BackupRecorder {
    pub(super) fn new(handles: Handles, peer_client: PeerClient) -> Self {
        Self { handles, peer_client, pending: Mutex::default() }
    }

    /// Commits a record, or leaves it to the background task if that fails or takes long.
    pub(super) async fn record(&self, backup: BackupRecord) {
        if !matches!(timeout(COMMIT_WAIT, self.send(&backup)).await, Ok(Ok(()))) {
            self.enqueue(backup);
        }
    }

    pub(super) fn enqueue(&self, backup: BackupRecord) {
        let mut pending = lock(&self.pending);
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

    /// Background task that sends the pending records, oldest first.
    pub(crate) async fn run(self: Arc<Self>) {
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
        let current = local.state_format()?;
        if current < FORMAT_6 {
            return Err(Reject::NeedsFormat { needed: FORMAT_6, current }.into());
        }
        if local.read(|view| view::knows_backup(view, backup))? {
            return Ok(());
        }
        match self.peer_client.leader()? {
            LeaderLocation::Local => self.commit(local.node_id(), backup.clone()).await,
            LeaderLocation::Remote(leader) => {
                self.peer_client.rpc(leader, &PeerRpc::RecordBackup(Box::new(backup.clone()))).await
            }
        }
    }

    /// On the leader, commits a record in the name of the member that sent it.
    pub(crate) async fn commit(&self, node: NodeId, backup: BackupRecord) -> Result<(), Error> {
        let member = self.handles.local.read(|view| view::member(view, node))?;
        let node_name = member.ok_or(Error::Forbidden)?.name;
        let change = RecordBackup(BackupRecord { node, node_name, ..backup });
        match self.handles.system.propose(change, Instant::now() + LEADER_RPC_TIMEOUT).await? {
            Ok(()) | Err(Reject::AlreadyExists(_)) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }

    /// Describes a download that starts now.
    pub(super) fn describe_download(
        &self,
        id: [u8; 16],
        index: u64,
    ) -> Result<BackupRecord, Error> {
        let now = self.handles.local.now();
        Ok(self.describe(id, BackupKind::StartedDownload, self.cluster()?, index, now))
    }

    /// Describes a scheduled backup by its file name alone, so that all nodes that share a folder
    /// give it the same id. The folder can also hold the backups of this cluster's predecessors.
    pub(crate) fn describe_file(&self, file: &VerifiedBackup) -> Result<BackupRecord, Error> {
        let name = folder::name(self.handles.local.lineage(), file);
        let digest = crypto::sha256(name.as_bytes());
        let id = std::array::from_fn(|at| digest[at]);
        let successions = self.handles.local.read(|view| view::successions(view))?;
        // File names have the time in whole seconds.
        let later = successions
            .iter()
            .find(|next| file.index <= next.index || file.at.0 / 1000 < next.at.0 / 1000);
        let cluster = later.map_or_else(|| self.cluster(), |next| Ok(next.from))?;
        let backup = self.describe(id, BackupKind::Scheduled, cluster, file.index, file.at);
        Ok(BackupRecord { file: Some(name), ..backup })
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

    fn cluster(&self) -> Result<ClusterId, Error> {
        let cluster = self.handles.local.read(|view| view::cluster(view))?;
        Ok(cluster.ok_or(Reject::Uninitialised)?.id)
    }
}

/// Reads the covering kits from the snapshot itself, because the state may have moved on. If the
/// snapshot is unreadable, copying it reports the error.
pub(super) async fn contents(export: &SnapshotExport) -> Option<BackupContents> {
    let records = export.records().ok()?;
    let kits =
        tokio::task::spawn_blocking(move || view::covering_kits(&records)).await.ok()?.ok()?;
    Some(BackupContents { state_digest: export.digest(), kits })
}
