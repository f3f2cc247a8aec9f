//! Connects the backup service and the cluster service to each other.
//!
//! The cluster service's tests include this file, so it must use nothing else of the gateway.

use std::collections::BTreeMap;

use backup_service::{BackupHandles, BackupReason, ClusterAccess, ScheduledBackups};
use backup_store::messages::{
    BackupStatus, BackupView, ChainBase, ChainResponse, ChainRpc, ChainStatus, DestinationStatus,
};
use cluster_service::{
    BackupPeers, Backups, ClusterHandles, ClusterServices, NodeCondition, WarningKind,
};
use futures_util::future::BoxFuture;
use model::BackupRecord;
use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;

/// Creates the node's one backup service, and connects it to `cluster`.
pub fn new_backup_service(cluster: &ClusterServices) -> ScheduledBackups {
    let peers = cluster.backup_peers.clone();
    let ClusterHandles { local, requests, system, replica } = (*peers.handles).clone();
    let access = Box::new(Cluster { peers, condition: cluster.condition.clone() });
    let backups =
        ScheduledBackups::new(BackupHandles { local, requests, system, replica, cluster: access });
    cluster.connect_backups(Box::new(LocalBackups(backups.clone())));
    backups
}

#[derive(Debug)]
struct Cluster {
    peers: BackupPeers,
    condition: NodeCondition,
}

#[derive(Debug)]
struct LocalBackups(ScheduledBackups);

type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

impl ClusterAccess for Cluster {
    fn leader(&self) -> Result<NodeId, Error> {
        self.peers.leader()
    }

    fn catch_up(&self, deadline: Instant) -> Call<'_, ()> {
        Box::pin(self.peers.catch_up(deadline))
    }

    fn backup_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, BackupStatus)>> {
        Box::pin(self.peers.backup_statuses())
    }

    fn chain_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, ChainStatus)>> {
        Box::pin(self.peers.chain_statuses())
    }

    fn destination_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, DestinationStatus)>> {
        Box::pin(self.peers.destination_statuses())
    }

    fn check_destinations(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.peers.check_destinations())
    }

    fn begin_backup(&self, node: NodeId) -> Call<'_, ()> {
        Box::pin(self.peers.begin_backup(node))
    }

    fn record_backup(&self, leader: NodeId, backup: BackupRecord) -> Call<'_, ()> {
        Box::pin(self.peers.record_backup(leader, backup))
    }

    fn sees_chain(&self, node: NodeId) -> Call<'_, Option<bool>> {
        Box::pin(self.peers.call(node, ChainRpc::SeesChain))
    }

    fn shares(&self, node: NodeId, base: ChainBase) -> Call<'_, bool> {
        Box::pin(self.peers.call(node, ChainRpc::Shares(base)))
    }

    fn send(&self, node: NodeId, request: ChainRpc) -> Call<'_, ()> {
        Box::pin(self.peers.call(node, request))
    }

    fn try_send(&self, node: NodeId, request: ChainRpc) -> BoxFuture<'_, bool> {
        Box::pin(self.peers.try_send(node, request))
    }

    fn diverged_members(&self) -> BTreeMap<NodeId, u64> {
        self.peers.diverged_members()
    }

    fn is_draining(&self) -> bool {
        self.condition.is_draining()
    }

    fn report_destination(&self, is_folder: bool, problem: Option<String>) {
        let kind = if is_folder { WarningKind::BackupFolder } else { WarningKind::BackupBucket };
        self.condition.warnings().report(kind, problem.map_or(Ok(()), Err));
    }

    fn report_audit_archive(&self, result: std::io::Result<()>) {
        self.condition.warnings().report(WarningKind::BackupAudit, result);
    }
}

impl Backups for LocalBackups {
    fn status(&self) -> BackupStatus {
        self.0.status()
    }

    fn newest_unrecorded(&self) -> Option<BackupRecord> {
        self.0.newest_unrecorded()
    }

    fn check_destinations(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.check_destinations())
    }

    fn view(&self) -> BoxFuture<'_, Option<BackupView>> {
        Box::pin(self.0.view())
    }

    fn check_shared_destination(&self, deadline: Instant) -> Call<'_, ()> {
        Box::pin(self.0.check_shared_destination(deadline))
    }

    fn begin(&self) -> Result<(), Error> {
        self.0.begin(BackupReason::Schedule)
    }

    fn commit_record(&self, from: NodeId, backup: BackupRecord) -> Call<'_, ()> {
        Box::pin(self.0.commit_record(from, backup))
    }

    fn handle(&self, from: NodeId, request: ChainRpc) -> Call<'_, ChainResponse> {
        Box::pin(self.0.handle(from, request))
    }
}
