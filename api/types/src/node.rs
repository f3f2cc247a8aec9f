//! The status of one member, as the leader reports it.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{HsmKind, HsmState, NodeId, Phase, Role, Storage, Time};

/// A member of the cluster, as the leader sees it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    pub id: NodeId,
    pub name: String,
    /// The address of its API.
    pub address: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Absent when the leader has no report from the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// A cordoned node serves but does not lead.
    #[serde(default)]
    pub cordoned: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hsm: Option<NodeHsm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_index: Option<u64>,
    /// Log entries behind the commit index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// When the node that reports this last heard from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_contact: Option<Time>,
    /// Why it does not answer the node that reports this. Absent when it answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_answer: Option<String>,
    /// Settings of the node that do not work, and stop nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_digest: Option<StateDigest>,
    /// Absent when the leader has no report from the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,
    /// The newest format of the state that it reads. Absent when the leader has no report from the
    /// node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format_max: Option<u32>,
    /// Absent when the leader has no report from the node, or when the node's version does not
    /// report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<NodeRecovery>,
    /// Present after `strongroom drain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving: Option<NodeLeaving>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<crate::NodeAudit>,
}

/// A node that is about to stop. It serves until the cluster can spare it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeLeaving {
    /// The nodes that must serve first. Empty when the node may stop.
    #[serde(default)]
    pub waits_for: Vec<NodeId>,
    /// Why it has to wait, and how to end that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// How a node found its state at its last start.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeRecovery {
    pub path: RecoveryPath,
    /// Why the former state was put into the quarantine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The present content of the quarantine. Only a person removes it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quarantine: Vec<String>,
}

words! {
    /// Where a node got its state from at its last start.
    RecoveryPath {
        /// There was no state.
        Created = "created",
        /// The state was intact.
        Whole = "whole",
        /// Rebuilt from a snapshot of the node itself.
        FromSnapshot = "from_snapshot",
        /// Rebuilt from the whole log.
        FromLog = "from_log",
        /// Rebuilt from a snapshot of another member.
        FromPeer = "from_peer",
        ..Unknown
    }
}

/// The HSM slot of a node.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeHsm {
    pub kind: HsmKind,
    pub state: HsmState,
    /// Why it is unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// How strictly the device enforces the attributes of its keys.
    pub profile: String,
}

/// The digest of a node's state at an index. Nodes at the same index must have the same digest.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StateDigest {
    pub index: u64,
    /// Hexadecimal.
    pub value: String,
}
