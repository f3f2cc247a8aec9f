//! Detects a failed auto-bootstrap: a lost volume cost the cluster its quorum before all expected
//! members became voters.
//!
//! Such a cluster is unused and cannot recover, so its members abandon it and bootstrap a new one.

use std::collections::BTreeSet;

use model::{Records, StateReadError, view};
use model_types::{Namespace, NodeId};

/// Returns whether the state is safe to discard: it has no user data and was not bootstrapped
/// manually.
pub(crate) fn is_untouched(records: &dyn Records) -> Result<bool, StateReadError> {
    if view::cluster(records)?.is_none() {
        return Ok(true);
    }
    let unused =
        view::bootstrap_record(records)?.is_some_and(|bootstrap_record| !bootstrap_record.used);
    // System keys, which the cluster creates for itself, do not count as user data.
    let own = view::keys(records, &Namespace::system(), None, usize::MAX)?.len();
    Ok(unused && view::count_keys(records, None, own + 1)?.0 == own)
}

/// Returns whether a new cluster lost its quorum before all configured nodes became voters. Also
/// true if this node knows of no voters, which means that the first leader was lost before it
/// replicated the Raft membership here.
pub(crate) fn is_quorum_lost(
    voter_sets: &[BTreeSet<NodeId>],
    expected: usize,
    empty: &BTreeSet<NodeId>,
) -> bool {
    let voters: BTreeSet<&NodeId> = voter_sets.iter().flatten().collect();
    let lost = |half: &BTreeSet<NodeId>| {
        let left = half.iter().filter(|voter| !empty.contains(voter)).count();
        left <= half.len() / 2
    };
    !empty.is_empty()
        && voters.len() < expected
        && (voters.is_empty() || voter_sets.iter().any(lost))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_is_abandoned_if_quorum_is_lost_before_all_members_join() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        for (voter_sets, empty, lost) in [
            (vec![nodes(&[1])], &[1][..], true),
            (vec![nodes(&[1])], &[2], false),
            (vec![nodes(&[1, 2])], &[1], true),
            (vec![nodes(&[1, 2])], &[], false),
            (vec![nodes(&[1]), nodes(&[1, 2])], &[2], true),
            (vec![], &[1], true),
            (vec![], &[], false),
            // Once all three members are voters, one loss leaves a quorum, and two losses require
            // manual recovery.
            (vec![nodes(&[1, 2, 3])], &[1], false),
            (vec![nodes(&[1, 2, 3])], &[1, 2], false),
        ] {
            let empty = nodes(empty);
            assert_eq!(
                is_quorum_lost(&voter_sets, 3, &empty),
                lost,
                "{voter_sets:?} without {empty:?}"
            );
        }
    }
}
