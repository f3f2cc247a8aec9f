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
    pub(crate) fn lead(&mut self, me: u64, halves: &[BTreeSet<u64>]) {
        self.own_id = me;
        if self.voter_sets != halves {
            self.voter_sets = halves.to_vec();
        }
    }

    pub(crate) fn follow(&mut self) {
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
        self.voter_sets.iter().all(|half| half.iter().filter(counts).count() > half.len() / 2)
    }

    /// Returns the best disk state that a majority in every voter set reaches. Voters that have not
    /// reported count as `Ok`, and so does this node, whose disk the caller checks.
    pub(crate) fn quorum(&self) -> StorageState {
        let of_half = |half: &BTreeSet<u64>| {
            let mut states: Vec<StorageState> = half
                .iter()
                .map(|node| match self.reported.get(node) {
                    Some(storage) if *node != self.own_id => storage.state,
                    Some(_) | None => StorageState::Ok,
                })
                .collect();
            states.sort_unstable_by(|one, other| other.cmp(one));
            states.get(states.len() / 2).copied().unwrap_or(StorageState::Ok)
        };
        self.voter_sets.iter().map(of_half).min().unwrap_or(StorageState::Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_state_is_the_best_that_a_majority_reaches() {
        use StorageState::{Full, Low, Ok};
        for (halves, reported, quorum) in [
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
            let halves: Vec<BTreeSet<u64>> =
                halves.into_iter().map(|half: Vec<u64>| half.into_iter().collect()).collect();
            voters.lead(1, &halves);
            for (node, state) in &reported {
                voters.report(*node, DiskStatus { state: *state, free_bytes: 7 });
            }
            assert_eq!(voters.quorum(), quorum, "{halves:?}, {reported:?}");
            voters.follow();
            assert_eq!(voters.quorum(), Ok);
        }
    }
}
