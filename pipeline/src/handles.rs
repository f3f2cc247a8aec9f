//! The handles through which services read state, authorize requests and commit changes. Each
//! handle exposes one capability, and a service gets only those that it needs.

mod backup_wait;
pub(crate) mod follower_records;
pub(crate) mod local;
pub(crate) mod operations;
pub(crate) mod recorder;
pub(crate) mod requests;
pub(crate) mod system;

use std::fmt;
use std::sync::Arc;

use model_types::Lineage;
use opaque_arc::OpaqueArc;
use raft_store::Replica;

use crate::audit::committer::AuditCommitter;
use crate::{
    AuditRecorder, CallerRequests, CryptoOperations, Environment, LocalState, NodeInfo,
    SystemChanges,
};

/// The handles with which one node's services read state, authorize requests and commit changes.
/// They are cheap to clone, and none gives direct access to the Raft replica.
#[derive(Clone, Debug)]
pub struct Pipeline {
    pub local: LocalState,
    pub requests: CallerRequests,
    pub operations: CryptoOperations,
    pub system: SystemChanges,
    pub recorder: AuditRecorder,
}

impl Pipeline {
    /// Creates the pipeline. Call this on the Tokio runtime that will serve requests.
    pub fn new(
        replica: Replica,
        node: NodeInfo,
        lineage: Lineage,
        environment: Environment,
    ) -> Self {
        let committer = AuditCommitter::new(replica.clone(), environment.clone(), node.id);
        let local =
            LocalState::new(replica, node, lineage, environment, Arc::clone(&committer.recent));
        let system = SystemChanges {
            local: local.clone(),
            committer: Arc::clone(&committer),
            first_token: Arc::default(),
            new_material: Arc::default(),
        };
        let requests = CallerRequests {
            local: local.clone(),
            system: system.clone(),
            shared: OpaqueArc::default(),
        };
        let recorder = AuditRecorder {
            local: local.clone(),
            requests: requests.clone(),
            committer,
            counts: Arc::default(),
        };
        let operations = CryptoOperations { recorder: recorder.clone() };
        Self { local, requests, operations, system, recorder }
    }
}

/// Implements `Debug` without printing the caches and queues behind a handle.
macro_rules! opaque_debug {
    ($($handle:ident),+) => {$(
        impl fmt::Debug for $handle {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($handle)).finish_non_exhaustive()
            }
        }
    )+};
}

opaque_debug!(LocalState, CallerRequests, CryptoOperations, SystemChanges, AuditRecorder);
