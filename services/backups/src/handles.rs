//! How the backup service reaches the rest of the node, and the other members.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use backup_store::messages::{BackupStatus, ChainBase, ChainRpc, ChainStatus, DestinationStatus};
use futures_util::future::BoxFuture;
use model::BackupRecord;
use model_types::NodeId;
use pipeline::{CallerRequests, Error, LocalState, SystemChanges};
use raft_store::Replica;
use tokio::time::Instant;

/// The backup service's access to the rest of the node.
#[derive(Debug)]
pub struct BackupHandles {
    pub local: LocalState,
    pub requests: CallerRequests,
    pub system: SystemChanges,
    /// Used for snapshots, the journal of changes and the audit log's files.
    pub replica: Replica,
    pub cluster: Box<dyn ClusterAccess>,
}

pub(crate) type Handles = Arc<BackupHandles>;

type Call<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// What backups need from the cluster service.
pub trait ClusterAccess: Debug + Send + Sync {
    /// Fails unless a leader is known that can take requests.
    fn leader(&self) -> Result<NodeId, Error>;
    /// Waits until this node has applied every write that was acknowledged before the call.
    fn catch_up(&self, deadline: Instant) -> Call<'_, ()>;
    /// Polls the other members, and omits those that do not respond.
    fn backup_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, BackupStatus)>>;
    /// Polls the other members, and omits those that do not respond.
    fn chain_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, ChainStatus)>>;
    /// Polls the other members, and omits those that do not respond.
    fn destination_statuses(&self) -> BoxFuture<'_, Vec<(NodeId, DestinationStatus)>>;
    /// Sends [`ChainRpc::Check`] to the other members.
    fn check_destinations(&self) -> BoxFuture<'_, ()>;
    /// Asks a member to start a scheduled backup.
    fn begin_backup(&self, node: NodeId) -> Call<'_, ()>;
    /// Asks the leader to commit the record of one of this node's backups.
    fn record_backup(&self, leader: NodeId, backup: BackupRecord) -> Call<'_, ()>;
    /// Sends [`ChainRpc::SeesChain`].
    fn sees_chain(&self, node: NodeId) -> Call<'_, Option<bool>>;
    /// Sends [`ChainRpc::Shares`].
    fn shares(&self, node: NodeId, base: ChainBase) -> Call<'_, bool>;
    /// Sends a request whose response has no content.
    fn send(&self, node: NodeId, request: ChainRpc) -> Call<'_, ()>;
    /// Like [`Self::send`], but gives up as soon as a poll would. Returns whether the member accepted.
    fn try_send(&self, node: NodeId, request: ChainRpc) -> BoxFuture<'_, bool>;
    /// The members that this node has seen diverge, each with this node's log index at that time.
    fn diverged_members(&self) -> BTreeMap<NodeId, u64>;
    fn is_draining(&self) -> bool;
    /// Raises or clears this node's warning about its backup folder or bucket.
    fn report_destination(&self, is_folder: bool, problem: Option<String>);
    /// Raises or clears this node's warning about archiving the audit log.
    fn report_audit_archive(&self, result: std::io::Result<()>);
}
