//! The key-encryption key (KEK) and its epochs.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{NodeId, Time};

/// An epoch (generation) of the key-encryption key (KEK): either the active epoch, or the new one
/// during a rotation.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Kek {
    pub epoch: u32,
    pub state: KekState,
    /// The number of HSM slots that hold this KEK.
    pub copies: u32,
    /// The number of zones with an HSM slot that holds this KEK.
    pub sites: u32,
    /// How many of the `total` wrapped keys are already wrapped under this KEK.
    pub rewrapped: u64,
    pub total: u64,
    /// How many times this KEK has wrapped a key. Absent in the response to a rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wraps: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_at: Option<Time>,
    /// When the leader will rotate this KEK because of its age. Absent if no maximum age is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotates_at: Option<Time>,
    /// The nodes whose HSM slots do not hold this KEK yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<NodeId>,
    /// Earlier KEK epochs that are still needed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outgoing: Vec<OutgoingEpoch>,
    /// Present while a rotation waits for enough voters to hold the new KEK.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<PendingEpoch>,
}

/// A new KEK epoch, which becomes active once a majority of all voters holds it. An arbiter counts
/// as a voter, but never as a holder.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PendingEpoch {
    pub epoch: u32,
    /// The number of voters that hold the new KEK.
    pub holders: u64,
    /// The number of voters that must hold it.
    pub needed: u64,
    /// The voters with an HSM that do not hold it yet.
    pub waits_for: Vec<NodeId>,
}

/// An earlier KEK epoch that no longer wraps new keys, but is still needed.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OutgoingEpoch {
    pub epoch: u32,
    pub state: KekState,
    /// The number of key versions that are still wrapped under this KEK.
    pub versions: u64,
    /// The number of key versions that fail to unwrap. The KEK cannot be retired until they are
    /// destroyed.
    pub damaged: u64,
    /// The number of HSM slots that have received this KEK.
    pub slots: u32,
    /// The nodes whose HSM slots have not destroyed this KEK yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_by: Vec<NodeId>,
    /// The nodes whose Raft log or snapshots still contain keys wrapped under this KEK.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_by: Vec<NodeId>,
    /// Whether the latest backup contains keys wrapped under this KEK.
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
