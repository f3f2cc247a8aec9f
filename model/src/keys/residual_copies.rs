//! Tracks copies of destroyed key material that remain in Raft logs, snapshots and backups.

use model_types::{NodeId, Revision, Time};
use serde::{Deserialize, Serialize};

use crate::{Member, MembershipState, PurgeState};

/// When wrapped key material was last deleted from the state.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Deletion {
    pub at: Time,
    pub revision: Revision,
}

/// Where copies of deleted, wrapped key material still exist.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ResidualCopies {
    /// The responding members whose files may still contain the deleted material.
    pub kept_by: Vec<NodeId>,
    /// The members that have not confirmed a purge and do not respond.
    pub unknown: Vec<NodeId>,
    /// Whether the last scheduled backup is older than the deletion.
    pub in_backup: bool,
    /// The members that were removed before they confirmed a purge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<NodeId>,
    /// Those of `kept_by` whose only copies are in a replica from before they joined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_data: Vec<NodeId>,
}

impl ResidualCopies {
    /// Sorts the members by what they have confirmed. A compacted log does not count as purged,
    /// because its files keep their bytes until they are overwritten.
    pub fn locate(members: &[(Member, PurgeState)], responds: &dyn Fn(NodeId) -> bool) -> Self {
        let mut copies = Self::default();
        for (Member { node, standing, .. }, state) in members {
            match state {
                PurgeState::Clean(_) => {}
                _ if *standing == MembershipState::Removed => copies.removed.push(*node),
                PurgeState::HasOldData(_) => {
                    copies.kept_by.push(*node);
                    copies.old_data.push(*node);
                }
                PurgeState::Unconfirmed if responds(*node) => copies.kept_by.push(*node),
                PurgeState::Unconfirmed => copies.unknown.push(*node),
            }
        }
        copies
    }
}
