//! Checks whether removing a voter would cost the cluster its quorum or its fault tolerance.

use model::{Survives, Voter, survives};
use model_types::NodeId;

/// Why removing a voter is unsafe.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub(crate) enum Loss {
    #[error("it is the last voter: have another node join first")]
    LastVoter,
    #[error("the remaining voters could not serve: repair or add one first")]
    Quorum,
    #[error("the cluster would survive no further loss: add a node first")]
    Margin,
}

/// Returns the risk of removing `node`, or `None` if the removal makes nothing worse, for example
/// because the node is already down.
pub(crate) fn loses(halves: &[Vec<Voter>], node: NodeId) -> Option<Loss> {
    if !halves.iter().flatten().any(|voter| voter.node == node) {
        return None;
    }
    let without: Vec<Vec<Voter>> = halves
        .iter()
        .map(|half| half.iter().filter(|voter| voter.node != node).cloned().collect())
        .collect();
    if without.iter().any(Vec::is_empty) {
        return Some(Loss::LastVoter);
    }
    let serves = |half: &Vec<Voter>| half.iter().filter(|voter| voter.fit).count() > half.len() / 2;
    if halves.iter().all(serves) && !without.iter().all(serves) {
        return Some(Loss::Quorum);
    }
    let (Survives { nodes: before, .. }, Survives { nodes: after, .. }) =
        (survives(halves), survives(&without));
    (before > 0 && after == 0).then_some(Loss::Margin)
}

/// Returns whether the other healthy voters fall short of a majority without `node`.
pub(crate) fn needed_to_leave(halves: &[Vec<Voter>], node: NodeId) -> bool {
    let others = |half: &Vec<Voter>| {
        half.iter().filter(|voter| voter.fit && voter.node != node).count() <= half.len() / 2
    };
    halves.iter().any(|half| half.iter().any(|voter| voter.node == node) && others(half))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses one voter per character: `+` is healthy and `-` is unhealthy.
    fn voters(text: &str) -> Vec<Vec<Voter>> {
        let voter = |(mark, node)| Voter { node: NodeId(node), zone: None, fit: mark == '+' };
        vec![text.chars().zip(1..).map(voter).collect()]
    }

    #[test]
    fn removals_that_hurt() {
        for (now, node, expected) in [
            ("+", 1, Some(Loss::LastVoter)),
            ("+++", 3, Some(Loss::Margin)),
            ("++-", 3, None),
            ("++-", 1, Some(Loss::Quorum)),
            ("++++", 4, None),
            ("+++++", 5, None),
            ("+++--", 5, None),
            ("+++--", 1, Some(Loss::Quorum)),
            ("+--", 3, None),
            ("++", 2, None),
            ("+++", 9, None),
        ] {
            assert_eq!(loses(&voters(now), NodeId(node)), expected, "{now} without {node}");
        }
    }

    #[test]
    fn voters_that_are_needed_for_their_own_leaving() {
        for (now, node, expected) in [
            ("+++", 3, false),
            ("++", 2, true),
            ("++-+", 4, true),
            ("++++", 4, false),
            ("++-", 3, false),
            ("+++--", 1, true),
            ("+++", 9, false),
        ] {
            assert_eq!(needed_to_leave(&voters(now), NodeId(node)), expected, "{now}, {node}");
        }
    }
}
