//! Checks whether removing a voter would cost the cluster its quorum or its fault tolerance.

use model::{ToleratedFailures, Voter, tolerated_failures};
use model_types::{MemberRole, NodeId};

use crate::status::poller::MemberSurvey;

/// Why removing a voter is unsafe.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub(crate) enum RemovalRisk {
    #[error("it is the last voter: have another node join first")]
    LastVoter,
    #[error("the remaining voters could not serve: repair or add one first")]
    Quorum,
    #[error("the cluster would survive no further loss: add a node first")]
    FaultTolerance,
}

/// Returns the risk of removing a member that may still be running.
pub(crate) fn surveyed_removal_risk(survey: &MemberSurvey, node: NodeId) -> Option<RemovalRisk> {
    // An arbiter cannot serve, so a voter with an HSM must remain.
    let serving = survey.nodes.iter().filter(|view| view.votes && view.role != MemberRole::Arbiter);
    if serving.map(|view| view.node).eq([node]) {
        return Some(RemovalRisk::LastVoter);
    }
    // A voter that lacks the KEK is unhealthy, but Raft may still need its vote.
    let mut responding = survey.voter_sets.clone();
    for voter in responding.iter_mut().flatten() {
        voter.is_healthy =
            survey.nodes.iter().any(|view| view.node == voter.node && view.status.is_some());
    }
    removal_risk(&responding, node)
        .filter(|risk| *risk == RemovalRisk::Quorum)
        .or_else(|| removal_risk(&survey.voter_sets, node))
}

/// Returns the risk of removing `node`, or `None` if the removal makes nothing worse, for example
/// because the node is already down.
pub(crate) fn removal_risk(voter_sets: &[Vec<Voter>], node: NodeId) -> Option<RemovalRisk> {
    if !voter_sets.iter().flatten().any(|voter| voter.node == node) {
        return None;
    }
    let without: Vec<Vec<Voter>> = voter_sets
        .iter()
        .map(|half| half.iter().filter(|voter| voter.node != node).cloned().collect())
        .collect();
    if without.iter().any(Vec::is_empty) {
        return Some(RemovalRisk::LastVoter);
    }
    let serves = |sets: &[Vec<Voter>]| sets.iter().all(|half| model::has_quorum(half));
    if serves(voter_sets) && !serves(&without) {
        return Some(RemovalRisk::Quorum);
    }
    let (ToleratedFailures { nodes: before, .. }, ToleratedFailures { nodes: after, .. }) =
        (tolerated_failures(voter_sets), tolerated_failures(&without));
    (before > 0 && after == 0).then_some(RemovalRisk::FaultTolerance)
}

/// Returns whether the other healthy voters fall short of a majority without `node`.
pub(crate) fn is_needed_for_quorum(voter_sets: &[Vec<Voter>], node: NodeId) -> bool {
    let others = |half: &Vec<Voter>| {
        half.iter().filter(|voter| voter.is_healthy && voter.node != node).count() <= half.len() / 2
    };
    voter_sets.iter().any(|half| half.iter().any(|voter| voter.node == node) && others(half))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_members::{member, node_view, statement};

    /// Parses one voter per character: `+` is healthy and `-` is unhealthy.
    fn voters(text: &str) -> Vec<Vec<Voter>> {
        let voter =
            |(mark, node)| Voter { node: NodeId(node), zone: None, is_healthy: mark == '+' };
        vec![text.chars().zip(1..).map(voter).collect()]
    }

    #[test]
    fn unsafe_removals_are_detected() {
        for (now, node, expected) in [
            ("+", 1, Some(RemovalRisk::LastVoter)),
            ("+++", 3, Some(RemovalRisk::FaultTolerance)),
            ("++-", 3, None),
            ("++-", 1, Some(RemovalRisk::Quorum)),
            ("++++", 4, None),
            ("+++++", 5, None),
            ("+++--", 5, None),
            ("+++--", 1, Some(RemovalRisk::Quorum)),
            ("+--", 3, None),
            ("++", 2, None),
            ("+++", 9, None),
        ] {
            assert_eq!(removal_risk(&voters(now), NodeId(node)), expected, "{now} without {node}");
        }
    }

    #[test]
    fn unhealthy_voter_is_kept_if_raft_needs_its_vote() {
        // Node 2 responds but lacks the KEK, and node 3 is down.
        let mut nodes = [1, 2, 3].map(|node| node_view(&member(&statement(node), &[])));
        nodes[1].acknowledged = false;
        nodes[2].status = None;
        let survey = MemberSurvey { nodes: nodes.into(), voter_sets: voters("+--") };
        let risks = [1, 2, 3].map(|node| surveyed_removal_risk(&survey, NodeId(node)));
        assert_eq!(risks, [Some(RemovalRisk::Quorum), Some(RemovalRisk::Quorum), None]);
    }

    #[test]
    fn voter_may_be_needed_to_commit_its_own_removal() {
        for (now, node, expected) in [
            ("+++", 3, false),
            ("++", 2, true),
            ("++-+", 4, true),
            ("++++", 4, false),
            ("++-", 3, false),
            ("+++--", 1, true),
            ("+++", 9, false),
        ] {
            assert_eq!(is_needed_for_quorum(&voters(now), NodeId(node)), expected, "{now}, {node}");
        }
    }
}
