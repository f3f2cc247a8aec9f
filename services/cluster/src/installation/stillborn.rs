//! A cluster that founded itself and came to nothing: a volume was lost before every expected member voted,
//! and with it the quorum.
//!
//! Nobody used it yet, and nobody can bring it back. Whoever belongs to it gives it up, so that the expected
//! members found another one.

use std::collections::BTreeSet;

use model::{Broken, Records, view};
use model_types::{Namespace, NodeId};

/// Whether nobody has anything in this state, and no person made it.
pub(crate) fn is_untouched(records: &impl Records) -> Result<bool, Broken> {
    if view::cluster(records)?.is_none() {
        return Ok(true);
    }
    let unused = view::founding(records)?.is_some_and(|founding| !founding.used);
    // The cluster makes keys for itself.
    let own = view::keys(records, &Namespace::system(), None, usize::MAX)?.len();
    Ok(unused && view::count_keys(records, None, own + 1)?.0 == own)
}

/// Whether a quorum is gone before all expected members belonged to it. Who never heard of voters was
/// about to be told of them by one that is gone.
pub(crate) fn is_lost(
    halves: &[BTreeSet<NodeId>],
    expected: usize,
    empty: &BTreeSet<NodeId>,
) -> bool {
    let voters: BTreeSet<&NodeId> = halves.iter().flatten().collect();
    let lost = |half: &BTreeSet<NodeId>| {
        let left = half.iter().filter(|voter| !empty.contains(voter)).count();
        left <= half.len() / 2
    };
    !empty.is_empty() && voters.len() < expected && (voters.is_empty() || halves.iter().any(lost))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_founding_is_given_up_when_its_quorum_is_gone_before_all_belonged_to_it() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        for (halves, empty, lost) in [
            (vec![nodes(&[1])], &[1][..], true),
            (vec![nodes(&[1])], &[2], false),
            (vec![nodes(&[1, 2])], &[1], true),
            (vec![nodes(&[1, 2])], &[], false),
            (vec![nodes(&[1]), nodes(&[1, 2])], &[2], true),
            (vec![], &[1], true),
            (vec![], &[], false),
            // Two of three are a quorum; and of three that are lost, people decide.
            (vec![nodes(&[1, 2, 3])], &[1], false),
            (vec![nodes(&[1, 2, 3])], &[1, 2], false),
        ] {
            let empty = nodes(empty);
            assert_eq!(is_lost(&halves, 3, &empty), lost, "{halves:?} without {empty:?}");
        }
    }
}
