//! Reports where wrapped copies of destroyed keys still exist.

use serde::{Deserialize, Serialize};

use crate::{NodeId, Time};

/// Where wrapped copies of destroyed key material still exist. Older backups keep their copies
/// permanently.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Remains {
    /// The members whose Raft log or snapshots still contain the destroyed key material.
    pub kept_by: Vec<NodeId>,
    /// The members that did not respond, and so may still have the key material.
    pub unknown: Vec<NodeId>,
    /// Whether the latest scheduled backup contains the destroyed key material.
    pub in_backup: bool,
}

/// The most recent destruction of key material, and where wrapped copies of that material remain.
/// Once these copies are gone, the copies of all keys destroyed earlier are gone too.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LastDestruction {
    pub at: Time,
    pub remains: Remains,
}
