//! Tracks the disk space that voters report, so that the leader knows whether a quorum can store a
//! write.

use std::collections::{BTreeMap, BTreeSet};

use super::state::{DiskStatus, StorageState};

/// The disk status that each voter last reported to the leader. Empty on other nodes.
#[derive(Debug, Default)]
pub(crate) struct VoterDisks {
    own_id: u64,
    /// The voter set, or both the old and the new set during joint consensus.
    voter_sets: Vec<BTreeSet<u64>>,
    reported: BTreeMap<u64, DiskStatus>,
}

impl VoterDisks {
    pub(crate) fn set_voters(&mut self, own_id: u64, voter_sets: &[BTreeSet<u64>]) {
        self.own_id = own_id;
        if self.voter_sets != voter_sets {
            self.voter_sets = voter_sets.to_vec();
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn report(&mut self, node: u64, storage: DiskStatus) {
        self.reported.insert(node, storage);
    }

    /// Marks a voter's disk as full after the voter rejected entries for lack of space. Its next
    /// status report supplies the exact figure.
    pub(crate) fn report_full(&mut self, node: u64) {
        self.report(node, DiskStatus { state: StorageState::Full, free_bytes: 0 });
    }

    pub(crate) fn reported(&self) -> &BTreeMap<u64, DiskStatus> {
        &self.reported
    }

    /// Whether the disks of a majority in every voter set satisfy the predicate. This node and
    /// voters that have not reported count as satisfying it.
    pub(crate) fn is_quorum(&self, predicate: impl Fn(&DiskStatus) -> bool) -> bool {
        let counts =
            |node: &&u64| **node == self.own_id || self.reported.get(node).is_none_or(&predicate);
        self.voter_sets
            .iter()
            .all(|voter_set| voter_set.iter().filter(counts).count() > voter_set.len() / 2)
    }

    /// Returns the best free-space level (ok, low or full) that a quorum of voters has. Voters that
    /// have not reported count as `Ok`. So does this node, because the caller checks the local disk
    /// separately.
    pub(crate) fn quorum_state(&self) -> StorageState {
        let majority_state = |voter_set: &BTreeSet<u64>| {
            let mut states: Vec<StorageState> = voter_set
                .iter()
                .map(|node| match self.reported.get(node) {
                    Some(storage) if *node != self.own_id => storage.state,
                    Some(_) | None => StorageState::Ok,
                })
                .collect();
            states.sort_unstable_by(|one, other| other.cmp(one));
            states.get(states.len() / 2).copied().unwrap_or(StorageState::Ok)
        };
        self.voter_sets.iter().map(majority_state).min().unwrap_or(StorageState::Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_state_is_the_best_that_a_majority_reaches() {
        use StorageState::{Full, Low, Ok};
        for (voter_sets, reported, quorum) in [
            (vec![vec![1, 2, 3]], vec![], Ok),
            (vec![vec![1, 2, 3]], vec![(2, Full)], Ok),
            (vec![vec![1, 2, 3]], vec![(2, Full), (3, Low)], Low),
            (vec![vec![1, 2, 3]], vec![(2, Full), (3, Full)], Full),
            (vec![vec![1, 2]], vec![(2, Low)], Low),
            (vec![vec![1, 2, 3], vec![1, 4, 5]], vec![(4, Full), (5, Low)], Low),
            // Disk reports from learners (4, 5) and about the leader itself (1) do not affect the
            // quorum.
            (vec![vec![1, 2, 3]], vec![(4, Full), (5, Full), (1, Full), (2, Full)], Ok),
        ] {
            let mut voters = VoterDisks::default();
            let voter_sets: Vec<BTreeSet<u64>> = voter_sets
                .into_iter()
                .map(|voter_set: Vec<u64>| voter_set.into_iter().collect())
                .collect();
            voters.set_voters(1, &voter_sets);
            for (node, state) in &reported {
                voters.report(*node, DiskStatus { state: *state, free_bytes: 7 });
            }
            assert_eq!(voters.quorum_state(), quorum, "{voter_sets:?}, {reported:?}");
            voters.clear();
            assert_eq!(voters.quorum_state(), Ok);
        }
    }
}
