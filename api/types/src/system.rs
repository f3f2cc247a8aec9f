//! `/v1/sys`: the status that a node reports about itself, without authentication.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::NodeId;

/// The response to a liveness probe.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Live {
    pub live: bool,
}

/// Whether the node can serve requests.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Ready {
    pub ready: bool,
}

/// Whether a rolling update may continue with the next node.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Settled {
    pub settled: bool,
}

/// The health status that a node reports about itself.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// The node's id, or `null` until the node belongs to a cluster.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub node_id: Option<NodeId>,
    /// The node's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The id of the node's cluster, which changes with a restore or recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    pub phase: Phase,
    /// The node's Raft role, or `null` until the node belongs to a cluster.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub role: Option<Role>,
    /// The leader, as far as this node knows.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub leader: Option<NodeId>,
    /// The leader's name, if this node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_name: Option<String>,
    pub hsm: HsmSlot,
    /// Whether the node's disk has space for writes. Absent until the node belongs to a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageState>,
    pub version: String,
    /// Whether the node has been removed from its cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
}

/// The status of the disk that holds a node's data directory.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Storage {
    pub state: StorageState,
    pub free_bytes: u64,
}

words! {
    /// Whether the node's disk has space for write requests. Reads and cryptographic operations
    /// continue regardless.
    StorageState {
        Ok = "ok",
        /// Disk space is low, so the only writes that the node accepts are revocations and cluster
        /// membership changes.
        Low = "low",
        /// The disk is full, so the node rejects all changes.
        Full = "full",
        ..Unknown
    }
}

/// The HSM slot of a node.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HsmSlot {
    pub kind: HsmKind,
    pub state: HsmState,
}

words! {
    /// The lifecycle phase of a node, from startup to shutdown.
    Phase {
        Uninitialised = "uninitialised",
        Joining = "joining",
        AwaitingApproval = "awaiting_approval",
        Recovering = "recovering",
        Serving = "serving",
        Draining = "draining",
        ..Unknown
    }
}

words! {
    /// The current Raft role of a node.
    Role {
        Leader = "leader",
        /// The node is the leader but has no usable HSM slot. Cryptographic operations fail, but
        /// revocations work.
        Caretaker = "caretaker",
        Follower = "follower",
        Learner = "learner",
        ..Unknown
    }
}

words! {
    /// Whether an HSM slot can be used.
    HsmState {
        Healthy = "healthy",
        Unhealthy = "unhealthy",
        ..Unknown
    }
}

words! {
    /// Whether a node uses the embedded software HSM or a PKCS#11 device.
    HsmKind {
        Embedded = "embedded",
        Pkcs11 = "pkcs11",
        ..Unknown
    }
}
