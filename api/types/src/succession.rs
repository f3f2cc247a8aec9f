//! The cluster that a restored or recovered cluster replaced.

use serde::{Deserialize, Serialize};

use crate::Time;
use model_types::words;

words! {
    /// How a cluster replaced another one.
    SuccessionCause {
        /// From a backup.
        Restored = "restored",
        /// From one member, after the quorum was lost.
        Recovered = "recovered",
        ..Unknown
    }
}

/// The cluster that this one replaced.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Succession {
    pub cause: SuccessionCause,
    pub from_cluster_id: String,
    /// The last log entry of the former cluster that this cluster has.
    pub from_index: u64,
    pub at: Time,
    pub reason: String,
    /// The number of keys at the succession.
    pub keys: u64,
    /// How many of these keys the leader has checked, and rotated where necessary.
    pub rotated: u64,
    /// When the leader finished. It skips the keys in `keys_to_rotate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotated_at: Option<Time>,
}
