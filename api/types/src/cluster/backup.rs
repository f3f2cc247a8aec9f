//! API types for backups, and for tombstones: records of disabled or destroyed keys, which stop a
//! restore from making those keys usable again.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{Compromise, NodeId, Time};

/// A request to create an encrypted backup.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MakeBackup {
    /// The public keys to encrypt for: `age1...`, or raw X25519 keys in base64.
    pub recipients: Vec<String>,
}

/// The state of the scheduled backups.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupStatus {
    /// When the newest backup was written and then verified by reading it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_at: Option<Time>,
    /// The index of the last Raft log entry in the newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The node whose folder holds the newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The node that is making a backup now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<NodeId>,
    /// Why the last scheduled backup failed. Absent if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// A list of all keys and key versions that are disabled, destroyed or scheduled for destruction.
/// Operators sign it and supply it when they restore a backup, so that the restore does not make
/// those keys usable again.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Tombstones {
    /// The format version of this list of disabled and destroyed keys. Version 2 also lists
    /// compromised, deactivated and suspended keys. Version 1 omits this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The Raft log index up to which this list of disabled and destroyed keys is complete.
    pub index: u64,
    pub cluster_id: String,
    pub lineage_id: String,
    pub tombstones: Vec<Tombstone>,
    /// Pass this as `page_token` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

impl Tombstones {
    /// The newest format version of the tombstone list, which names the keys that must stay
    /// unusable after a restore.
    pub const VERSION: u32 = 2;
}

/// The statement that the operators sign in a tombstone list. Older releases read only `keys`.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct TombstoneList {
    #[serde(flatten)]
    pub keys: Tombstones,
    /// Absent if the cluster had not reached state format 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<crate::AccessTombstones>,
}

/// A key, or one version of a key, that must not be used.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Tombstone {
    pub key_id: String,
    /// The key version that must stay unusable after a restore. Absent if the whole key must.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    pub state: TombstoneState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroy_at: Option<Time>,
    /// When the key or key version was destroyed. A restore keeps this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compromised: Option<Compromise>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deactivated: bool,
    /// True if the key or key version is only compromised, deactivated or suspended, and so may
    /// still decrypt and verify. The `state` field then says `disabled`, because older releases do
    /// not know those three states.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub still_processes: bool,
    /// The material of the version, or of each version of a destroyed key. A restore erases no other
    /// material. Absent if a node of a release before 0.5 answered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub material: Vec<TombstoneMaterial>,
    /// True if the version's imported material was deleted. The `state` field then says `disabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_import: bool,
}

/// Identifies the material of one key version. Version numbers can repeat after a restore.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TombstoneMaterial {
    pub version: u32,
    pub created_at: Time,
    /// A keyed hash of imported material, as 64 hexadecimal digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import_fingerprint: Option<String>,
}

words! {
    TombstoneState {
        Disabled = "disabled",
        DestructionScheduled = "destruction_scheduled",
        Destroyed = "destroyed",
        ..Unknown
    }
}
