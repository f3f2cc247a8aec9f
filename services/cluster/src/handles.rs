//! The handles through which the cluster service reaches the request pipeline and the Raft replica.

use std::sync::Arc;

use pipeline::{CallerRequests, LocalState, SystemChanges};
use raft_store::Replica;

/// The pipeline handles that the cluster service needs, and the Raft replica that it manages.
#[derive(Clone, Debug)]
pub struct ClusterHandles {
    pub local: LocalState,
    pub requests: CallerRequests,
    pub system: SystemChanges,
    /// Used for Raft membership, leadership, snapshots and status. State changes must go through
    /// `requests` or `system` instead.
    pub replica: Replica,
}

pub(crate) type Handles = Arc<ClusterHandles>;
