//! The parameters and records of a restore or recovery, in which a new cluster succeeds an old one.

use std::collections::BTreeMap;

use model_types::{ClusterId, Epoch, KeyId, NodeId, Revision, Time, TokenId, Version};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::access::{AccessTombstones, Token};
use crate::keys::{BulkRotationProgress, KeyVersion, Phase};
use crate::machine::{Reject, StateReadError};
use crate::members::Member;

/// The first version of the state format that supports restore and recovery. A restore upgrades
/// older state to this version, which is safe because the restoring node is the new cluster's only
/// member.
pub const SUCCESSION_FORMAT: u16 = 2;

/// Whether a cluster that replaces an older one got its initial state from a backup or from a
/// surviving node.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum SuccessionCause {
    /// The cluster was restored from a backup.
    Restored,
    /// The cluster was recovered from a node that survived the loss of the quorum.
    Recovered,
}

/// Records a restore or recovery: the predecessor cluster, and the progress of the key rotation
/// that follows.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Succession {
    pub cause: SuccessionCause,
    /// The id of the predecessor cluster.
    pub from: ClusterId,
    /// The Raft term of the last entry inherited from the predecessor cluster.
    pub term: u64,
    pub index: u64,
    pub at: Time,
    pub reason: String,
    /// The new cluster's first member. Lower node ids belong to earlier clusters and are not
    /// members of this one.
    pub node: NodeId,
    /// The newest KEK epoch that the old cluster's HSMs held.
    pub latest_epoch: Epoch,
    pub rotation: BulkRotationProgress,
}

/// The parameters of the new cluster that a restore or recovery creates.
#[derive(Clone, Debug)]
pub struct SuccessionPlan {
    pub cause: SuccessionCause,
    pub cluster: ClusterId,
    /// The new cluster begins in this state format, unless the old state or `credentials` needs a
    /// newer one.
    pub format: u16,
    /// The new cluster's first member, approved by the operators. Its id must be the old cluster's
    /// next unused node id.
    pub member: Member,
    pub reason: String,
    /// The Raft term of the last log entry that was applied to the state being restored or
    /// recovered.
    pub term: u64,
    pub index: u64,
    /// The Raft log index at which the new cluster starts.
    pub revision: Revision,
    pub at: Time,
    /// Every KEK still in use, wrapped for the HSM of the restored cluster's first member. A value
    /// is empty if that HSM already holds the KEK.
    pub shares: BTreeMap<Epoch, Vec<u8>>,
    pub credentials: CredentialHandling,
    /// A join token that stays valid in the restored or recovered cluster, along with the
    /// operators' advance approval of nodes that use it. All other join tokens are deleted.
    pub kept_join_token: Option<TokenId>,
    pub tombstones: Option<Tombstones>,
    pub parse_forbids: crate::ParseForbids,
    /// The index of the oldest audit leaf that is available to the new cluster.
    pub audit_from: u64,
    /// Further details for the new cluster's first audit record, such as who signed.
    pub audit_details: Vec<(String, String)>,
}

/// Whether the old cluster's credentials stay valid after a restore or recovery.
#[derive(Clone, Debug)]
pub enum CredentialHandling {
    /// Keep all tokens and idempotency records.
    Kept,
    /// Drop all tokens and idempotency records, and start with a new bootstrap token.
    Dropped { bootstrap: Box<Token> },
    /// Like `Dropped`, but keep long-lived credentials, suspended.
    Suspended { bootstrap: Box<Token> },
}

impl CredentialHandling {
    /// The oldest state format in which the new cluster can begin.
    pub fn required_format(&self) -> u16 {
        match self {
            Self::Kept | Self::Dropped { .. } => SUCCESSION_FORMAT,
            Self::Suspended { .. } => crate::FORMAT_6,
        }
    }
}

/// The complete list of disabled and destroyed keys at one Raft index of the old cluster. It
/// prevents a restore from reviving them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tombstones {
    pub cluster: Option<ClusterId>,
    pub index: u64,
    pub list: Vec<Tombstone>,
    /// `None` if the list covers only keys.
    pub access: Option<AccessTombstones>,
}

/// Marks a key or key version that must stay unusable after a restore.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Tombstone {
    pub key: KeyId,
    pub version: Option<Version>,
    pub forbidden: TombstoneState,
    /// Set if the key or version was deactivated or compromised, which enabling it must not undo.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_phase: Option<Phase>,
    /// Whether the restored key may still decrypt and verify, because it was only suspended,
    /// deactivated or compromised. Older releases do not know those states: they ignore this field
    /// and apply the stricter state in `forbidden`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub still_processes: bool,
    /// When the key or version was destroyed. Release 0.3 does not list this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed_at: Option<Time>,
    /// The material of the version, or of each version of a destroyed key in ascending order.
    /// Releases before 0.5 do not list this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub material: Vec<MaterialId>,
    /// Whether the version's imported material was deleted. Older releases ignore this field, and
    /// disable the version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_import: bool,
}

/// Identifies the material of a key version. The version number is not enough, because clusters of
/// one lineage rotate their keys independently.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct MaterialId {
    pub version: Version,
    pub created_at: Time,
    /// Two clusters can import different material into a version that both inherited empty.
    pub import_fingerprint: Option<[u8; 32]>,
}

impl MaterialId {
    pub fn of(stored: &KeyVersion) -> Self {
        Self {
            version: stored.version,
            created_at: stored.created_at,
            import_fingerprint: stored.imported.map(|imported| imported.fingerprint),
        }
    }
}

/// The state that a key or key version must have after a restore, because it was disabled or
/// destroyed in the old cluster.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub enum TombstoneState {
    Disabled,
    DestructionScheduled { at: Time },
    Destroyed,
}

/// Why a restore or recovery cannot create a new cluster from the old cluster's state.
#[derive(Clone, Debug, Error)]
pub enum SuccessionError {
    #[error("there is no cluster in the records")]
    Uninitialised,
    #[error("the first member must be node {expected}, got {found}")]
    UnexpectedNodeId { expected: NodeId, found: NodeId },
    #[error("the new cluster needs an id of its own")]
    SameCluster,
    #[error("the new cluster begins at {found:?}, which is not after entry {last} of the old one")]
    RevisionTooLow { last: u64, found: Revision },
    #[error("keys are wrapped under epoch {0}, and there is no share of it")]
    MissingShare(Epoch),
    #[error(transparent)]
    Unreadable(#[from] StateReadError),
    #[error("{0}")]
    Rejected(#[from] Reject),
}
