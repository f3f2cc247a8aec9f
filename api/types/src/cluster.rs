//! `/v1/cluster`: the status of the cluster, its leader and its snapshots.

use serde::{Deserialize, Serialize};

use crate::{
    BackupStatus, Exposure, FormatSwitch, Installation, Kek, LastDestruction, NodeId, NodeStatus,
    RecoveryKitStatus, Span, Succession,
};

/// The cluster, its nodes, and what it can lose.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    pub cluster_id: String,
    pub lineage_id: String,
    /// With `consistency=stale`: how long ago the node that answers last heard from a leader. What changed since
    /// then is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age: Option<Span>,
    /// `null` during an election.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub leader: Option<NodeId>,
    pub term: u64,
    pub commit_index: u64,
    /// The format of the state that is in force.
    pub format: u32,
    /// The next format and the members that delay the switch. Absent when no newer format is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format_switch: Option<FormatSwitch>,
    pub kek: Kek,
    pub nodes: Vec<NodeStatus>,
    pub survives: Survives,
    /// Nodes that have the whole audit log. Absent where there is no log, or no leader to ask them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit_copies: Option<u32>,
    /// The recovery kits, and whether the active epoch of the KEK is wrapped to each.
    #[serde(default)]
    pub recovery_kits: Vec<RecoveryKitStatus>,
    /// The cluster that this one replaced. Absent when it was neither restored nor recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succession: Option<Succession>,
    /// Absent when no node is configured to make backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupStatus>,
    /// Lost HSMs, and how many versions each of them can still open.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exposures: Vec<Exposure>,
    /// Absent when a person founded the cluster with `strongroom init`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installation: Option<Installation>,
    /// Up to 100 keys that the rotation after a restore or a lost HSM left to their owners.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys_to_rotate: Vec<KeyToRotate>,
    /// Up to 100 keys that a lost HSM exposes, and that their owners must mark compromised or accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exposed_keys: Vec<KeyToRotate>,
    /// Absent when nothing was destroyed in format 4 or later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_destruction: Option<LastDestruction>,
}

/// A key that the cluster left to its owner after a restore, a recovery or a lost HSM.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyToRotate {
    pub namespace: String,
    pub name: String,
}

/// How many nodes and how many zones the cluster can lose at once, from now, and still serve.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Survives {
    pub nodes: u32,
    pub zones: u32,
}

/// The node that is to lead; in the answer, the node that leads.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TransferLeader {
    /// The next leader; any healthy node when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<NodeId>,
}

/// A snapshot of the state on the leader.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Snapshot {
    /// The last log entry in the snapshot.
    pub index: u64,
}
