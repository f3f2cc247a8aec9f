//! The cluster's recent load.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The last hour of requests. Nodes keep it in memory, so a restart loses that node's share.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Statistics {
    /// Sixty minutes, oldest first. The last one is not over yet.
    pub minutes: Vec<MinuteStatistics>,
    /// The ids of the nodes that did not respond, whose requests are missing.
    pub missing_nodes: Vec<u64>,
}

/// The requests that all nodes finished in one minute.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MinuteStatistics {
    pub start: Time,
    /// The cryptographic operations and changes that succeeded. A batch counts once.
    pub operations: u64,
    /// The requests of any kind that had an invalid credential or lacked a permission.
    pub denials: u64,
    /// The median time of an operation in microseconds, accurate to 12 %.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_us: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99_us: Option<u64>,
}
