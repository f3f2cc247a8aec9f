//! The handles through which the cluster service reaches the request pipeline and the Raft replica.

use std::sync::Arc;

use pipeline::{CallerRequests, LocalState, SystemChanges};
use raft_store::Replica;

/// The cluster service's access to the rest of the node: handles for authorizing requests and for
/// reading and changing the replicated state, and the Raft replica.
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
