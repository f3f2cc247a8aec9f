//! The result of a restore drill.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The result of restoring a backup away from the cluster. The cluster cannot verify it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DrillResult {
    /// The backup's lineage, which must be this cluster's.
    pub lineage_id: String,
    /// The cluster that made the backup.
    pub cluster_id: String,
    /// The index of the last Raft log entry in the backup.
    pub index: u64,
    /// The digest of the backup's records, as 64 hexadecimal digits.
    pub state_digest: String,
    /// The id of the recovery kit that was used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kit: Option<String>,
    /// The number of keys in the backup.
    pub keys: u64,
    /// The number of key versions that the drill tried to unwrap.
    pub versions: u64,
    /// The number of key versions that could not be unwrapped.
    pub failed_versions: u64,
    /// Why the drill failed, in one line. The audit log records it as plain text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The entry of the cluster status that the drill tested. Give it only if the drill read the newest
    /// backup from that destination, with the private key of one of those recipients. Needs state format 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<BackupTarget>,
}

/// Where a node stores its backups, and which keys open them.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupTarget {
    /// A folder, or `s3://BUCKET/PREFIX`.
    pub destination: String,
    /// The bucket's server, if one is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The public keys. A hybrid key is shortened to its start and its end, with `...` between them.
    pub recipients: Vec<String>,
}

/// A recorded restore drill.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Drill {
    pub recorded_at: Time,
    /// Whether the result has neither a failure nor a failed key version.
    pub passed: bool,
    pub result: DrillResult,
}
