//! Describes the original cluster from which this cluster was restored or recovered.

use serde::{Deserialize, Serialize};

use crate::Time;
use model_types::words;

words! {
    /// How a cluster was created from an earlier cluster.
    SuccessionCause {
        /// The cluster was restored from a backup.
        Restored = "restored",
        /// The cluster was recovered from a single member after quorum was lost.
        Recovered = "recovered",
        ..Unknown
    }
}

/// The original cluster from which this cluster was restored or recovered.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Succession {
    pub cause: SuccessionCause,
    pub from_cluster_id: String,
    /// The last Raft log index of the original cluster that this cluster includes.
    pub from_index: u64,
    pub at: Time,
    pub reason: String,
    /// The number of keys at the time of the restore or recovery.
    pub keys: u64,
    /// The progress of automatic key rotation after the cluster was restored or recovered: how many
    /// keys the leader has checked so far and, where necessary, rotated.
    pub rotated: u64,
    /// When the leader finished the automatic key rotation that follows a restore or recovery. The
    /// cluster status lists any skipped keys in `keys_to_rotate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotated_at: Option<Time>,
}
