//! API types for backups, and for tombstones: records of disabled or destroyed keys, which stop a
//! restore from making those keys usable again.

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{BackupTarget, Compromise, NodeId, Time};

/// A request to create an encrypted backup.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MakeBackup {
    /// The public keys to encrypt for. Either all are hybrid post-quantum keys (`age1pq1...`, 1,959
    /// characters), or all are X25519 keys (`age1...`, or raw in base64).
    pub recipients: Vec<String>,
}

/// A request to store a full backup in the nodes' configured destination.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RequestBackup {
    /// Confirms that the earlier backups were removed from the backup folder on purpose. Until then,
    /// nothing in an emptied folder counts as backed up, because it may be unmounted.
    #[serde(default)]
    pub new_folder: bool,
}

/// A full backup that the cluster has been asked for.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RequestedBackup {
    /// The backup is stored when `backups.index` in the cluster's status reaches this index.
    pub index: u64,
}

/// The state of the scheduled backups.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupStatus {
    /// The cluster time of the newest backup that was stored, and verified by reading it back or by
    /// its checksum in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_at: Option<Time>,
    /// The index of the last Raft log entry in the newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The name of the newest backup in its folder or bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The node that wrote the newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The node that is making a backup now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<NodeId>,
    /// Why the last scheduled backup failed. Absent if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Absent unless a node is configured to write increments, or `backup_before_use` is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousBackup>,
    /// The nodes whose folders have backups of a predecessor or successor of this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub foreign: Vec<ForeignBackups>,
    /// The destination and recipients of the nodes that responded. There are several entries if the
    /// nodes' configurations differ. Nodes of release 0.5 are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<BackupTargetNodes>,
}

/// The nodes that have one backup destination and one set of recipients.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupTargetNodes {
    pub target: BackupTarget,
    pub nodes: Vec<NodeId>,
}

/// How far the full backups and their increments are complete.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ContinuousBackup {
    /// The index of the last Raft log entry that is stored.
    pub index: u64,
    /// The time of that entry, which does not advance in an idle cluster. Absent until the first full
    /// backup is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_at: Option<Time>,
    /// The age of the oldest change to keys or access that is not stored, rounded up. 0 if there is none.
    pub lag_seconds: u64,
    /// Whether a registered recovery kit can open the newest stored state.
    pub recoverable: bool,
    /// The node that writes the increments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<NodeId>,
    /// The writer's folder, or `s3://BUCKET/PREFIX`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Whether the destination is a bucket. The cluster does not know whether a folder is copied to
    /// another site.
    pub in_bucket: bool,
    /// The number of increments since the last full backup.
    pub increments: u64,
    /// Why the last attempt to store an increment failed. Absent if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl ContinuousBackup {
    /// Says in one line how far the backup is behind, where it is, and what is wrong with it.
    pub fn describe(&self) -> String {
        let mut parts = vec![match (self.complete_at, self.lag_seconds) {
            (None, _) => "waiting for the first full backup".to_owned(),
            (Some(_), 0) if self.failure.is_some() => format!("stopped at index {}", self.index),
            (Some(_), 0) => format!("up to date at index {}", self.index),
            (Some(at), lag) => format!("{lag} s behind, complete up to {at}"),
        }];
        parts.extend(self.destination.as_ref().map(|destination| format!("in {destination}")));
        // A chain that is lost or does not count is not recoverable either, whatever the kits.
        if self.complete_at.is_some() && !self.recoverable && self.failure.is_none() {
            parts.push("no recovery kit can open it".to_owned());
        }
        parts
            .extend(self.failure.as_ref().map(|cause| format!("the last attempt failed: {cause}")));
        parts.join("; ")
    }
}

/// The backups of other clusters in one node's folder. The node never deletes them.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ForeignBackups {
    pub node: NodeId,
    pub count: u64,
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
