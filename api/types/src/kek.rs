//! The key-encryption key (KEK) and its epochs.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{NodeId, Time};

/// An epoch of the key-encryption key (KEK): the active one, or the one that a rotation began.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Kek {
    pub epoch: u32,
    pub state: KekState,
    /// The number of slots that hold it.
    pub copies: u32,
    /// The number of zones that these slots are in.
    pub sites: u32,
    /// Wrapped blobs already under this epoch, of `total`.
    pub rewrapped: u64,
    pub total: u64,
    /// All blobs ever wrapped under this epoch. Absent in the answer to a rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wraps: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_at: Option<Time>,
    /// When the leader replaces it because of its age. Absent when no maximum age is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotates_at: Option<Time>,
    /// Nodes whose slots do not hold it yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<NodeId>,
    /// Earlier epochs that are still needed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outgoing: Vec<OutgoingEpoch>,
}

/// An earlier epoch: nothing new is wrapped under it, but something still needs it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OutgoingEpoch {
    pub epoch: u32,
    pub state: KekState,
    /// Blobs that are still wrapped under it.
    pub versions: u64,
    /// How many of these blobs do not open. The epoch cannot retire until they are destroyed.
    pub damaged: u64,
    /// The number of slots that have received it.
    pub slots: u32,
    /// Nodes whose slots have not destroyed it yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<NodeId>,
    /// Nodes that reported blobs under it in their log or snapshots.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_by: Vec<NodeId>,
    /// Whether the last backup holds blobs under it.
    #[serde(default)]
    pub in_backup: bool,
}

words! {
    /// The state of an epoch of the KEK.
    KekState {
        Distributing = "distributing",
        Active = "active",
        Draining = "draining",
        Retired = "retired",
        Abandoned = "abandoned",
        ..Unknown
    }
}
