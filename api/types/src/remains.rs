//! Destroyed material outside the state.

use serde::{Deserialize, Serialize};

use crate::{NodeId, Time};

/// Where destroyed material still is, wrapped. Older backups keep it for good.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Remains {
    /// Members whose Raft log and snapshots have it.
    pub kept_by: Vec<NodeId>,
    /// Members that do not answer.
    pub unknown: Vec<NodeId>,
    /// Whether the last scheduled backup has it.
    pub in_backup: bool,
}

/// When material was last destroyed. Once that is gone, all earlier material is.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LastDestruction {
    pub at: Time,
    pub remains: Remains,
}
