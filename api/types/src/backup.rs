//! Backups, and the tombstones that keep forbidden keys out of a restored cluster.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{Compromise, NodeId, Time};

/// Whom to encrypt a backup for.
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
    /// When the newest backup was written and read back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_at: Option<Time>,
    /// The last log entry in the newest backup.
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
    /// Why the last attempt failed. Absent when it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// Every key and version that is disabled or destroyed now, or that has a scheduled destruction. Operators
/// sign this document, and a restore applies it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Tombstones {
    /// 2 if the list records compromises, deactivations and suspensions. Absent in version 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The list is complete up to this log entry.
    pub index: u64,
    pub cluster_id: String,
    pub lineage_id: String,
    pub tombstones: Vec<Tombstone>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}

impl Tombstones {
    /// The newest version of the list.
    pub const VERSION: u32 = 2;
}

/// A key, or one version of a key, that must not be used.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Tombstone {
    pub key_id: String,
    /// The whole key when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    pub state: TombstoneState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroy_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compromised: Option<Compromise>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deactivated: bool,
    /// It is only compromised, deactivated or else suspended: `state` is `disabled` for readers of version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub still_processes: bool,
}

words! {
    TombstoneState {
        Disabled = "disabled",
        DestructionScheduled = "destruction_scheduled",
        Destroyed = "destroyed",
        ..Unknown
    }
}
