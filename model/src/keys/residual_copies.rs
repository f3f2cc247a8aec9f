//! Tracks copies of destroyed key material that remain in Raft logs, snapshots and backups.

use model_types::{NodeId, Revision, Time};
use serde::{Deserialize, Serialize};

/// When wrapped key material was last deleted from the state.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Deletion {
    pub at: Time,
    pub revision: Revision,
}

/// Where copies of deleted, wrapped key material still exist.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ResidualCopies {
    /// The members whose Raft log or snapshots still contain the deleted material.
    pub kept_by: Vec<NodeId>,
    /// The members that did not report how much of their log they retain.
    pub unknown: Vec<NodeId>,
    /// Whether the last scheduled backup contains the deleted material.
    pub in_backup: bool,
}

impl ResidualCopies {
    /// Determines which members' Raft logs, and whether the last backup, still contain key material
    /// that was deleted at Raft index `deleted_at`. `keeps` lists the first log index that each
    /// member retains.
    pub fn locate(
        Revision(deleted_at): Revision,
        keeps: impl IntoIterator<Item = (NodeId, Option<u64>)>,
        last_backup: Option<u64>,
    ) -> Self {
        let in_backup = last_backup.is_some_and(|index| index < deleted_at);
        let mut copies = Self { in_backup, ..Self::default() };
        for (node, from) in keeps {
            match from {
                Some(from) if from < deleted_at => copies.kept_by.push(node),
                Some(_) => {}
                None => copies.unknown.push(node),
            }
        }
        copies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_starting_at_the_deletion_holds_no_copy() {
        let keeps = [(NodeId(1), Some(6)), (NodeId(2), Some(7)), (NodeId(3), None)];
        let (kept_by, unknown) = (vec![NodeId(1)], vec![NodeId(3)]);
        assert_eq!(
            ResidualCopies::locate(Revision(7), keeps, Some(6)),
            ResidualCopies { kept_by, unknown, in_backup: true }
        );
        assert_eq!(ResidualCopies::locate(Revision(7), [], Some(7)), ResidualCopies::default());
    }
}
