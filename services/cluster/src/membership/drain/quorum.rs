//! Decides whether a voter can stop without costing the cluster its quorum.

use std::collections::BTreeMap;

use model_types::{MemberRole, NodeId};

use super::tracker::DrainTracker;
use crate::protocol::{DrainBlockers, DrainPhase, DrainStatus, Phase};
use crate::status::poller::{MemberSurvey, NodeView};

/// The status of all members, as seen by the node that decides whether one of them may shut down.
pub(crate) struct VoterStatuses {
    /// One set of voters, or the two halves of a joint configuration.
    pub(crate) voter_sets: Vec<Vec<VoterStatus>>,
    /// Learners that are waiting to be promoted to voters.
    pub(crate) pending_voters: Vec<NodeId>,
    pub(crate) runs: BTreeMap<NodeId, u64>,
    names: BTreeMap<NodeId, String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterStatus {
    pub(crate) node: NodeId,
    /// Whether the voter is healthy and caught up, and so counts towards the quorum.
    fit: bool,
    /// Whether the voter has responded recently.
    alive: bool,
    pub(crate) intent: DrainPhase,
}

#[derive(Debug, PartialEq)]
pub(crate) enum DrainDecision {
    /// Every live voter is draining, so the whole cluster is stopping and there is no reason to
    /// wait.
    AllStopping,
    Allowed,
    Blocked(Vec<(NodeId, BlockReason)>),
}

/// Why a node does not count towards the quorum during a drain.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum BlockReason {
    Unfit,
    Stopping,
    NoVoterYet,
}

impl VoterStatuses {
    pub(crate) fn from_survey(
        survey: &MemberSurvey,
        reported: &BTreeMap<NodeId, DrainStatus>,
        tracker: &DrainTracker,
    ) -> Self {
        let voter_status = |node: NodeId| {
            let view = survey.nodes.iter().find(|view| view.node == node);
            let phase = view.and_then(|view| view.status.as_ref()).map(|status| status.phase);
            let is_active = matches!(phase, Some(Phase::Serving | Phase::Draining));
            let intent = match reported.get(&node) {
                _ if tracker.is_granted(node) => DrainPhase::Stopping,
                Some(reported) => reported.intent,
                // The member is draining but did not answer the drain poll, so assume that it stops.
                None if phase == Some(Phase::Draining) => DrainPhase::Stopping,
                None => DrainPhase::Idle,
            };
            VoterStatus {
                node,
                fit: is_active && view.is_some_and(NodeView::is_dependable),
                alive: phase.is_some() || !tracker.is_down(node),
                intent,
            }
        };
        let voter_sets = survey.voter_sets.iter();
        let voter_sets =
            voter_sets.map(|half| half.iter().map(|voter| voter_status(voter.node)).collect());
        let voter_sets = voter_sets.collect();
        let responding = || survey.nodes.iter().filter(|view| view.status.is_some());
        let pending_voters = |view: &&NodeView| view.role != MemberRole::Learner && !view.votes;
        Self {
            voter_sets,
            pending_voters: responding().filter(pending_voters).map(|view| view.node).collect(),
            runs: reported.iter().map(|(node, reported)| (*node, reported.run)).collect(),
            names: survey.nodes.iter().map(|view| (view.node, view.name.clone())).collect(),
        }
    }

    /// Returns a reason to wait if another voter was allowed to stop and has not yet restarted or
    /// been removed.
    pub(crate) fn blocked_by_stopping_voter(&self, node: NodeId) -> Option<DrainBlockers> {
        let mut voters = self.voter_sets.iter().flatten();
        let stopping =
            voters.find(|voter| voter.node != node && voter.intent == DrainPhase::Stopping)?;
        Some(self.describe(vec![(stopping.node, BlockReason::Stopping)]))
    }

    pub(crate) fn describe(&self, missing: Vec<(NodeId, BlockReason)>) -> DrainBlockers {
        let messages = missing.iter().map(|(node, reason)| {
            let name = self.names.get(node).map_or("a node that was removed", String::as_str);
            match reason {
                BlockReason::Unfit => format!(
                    "{name} does not serve (delete the pod of {name}: it comes back with the new \
                     revision)"
                ),
                BlockReason::Stopping => {
                    format!("{name} was allowed to stop and has not come back yet")
                }
                BlockReason::NoVoterYet => format!("{name} does not vote yet"),
            }
        });
        let reason = Some(messages.collect::<Vec<_>>().join("; "));
        DrainBlockers { nodes: missing.into_iter().map(|(node, _)| node).collect(), why: reason }
    }
}

/// Decides whether a voter may stop: the remaining healthy voters must form a quorum in every voter
/// set. The drain is also allowed if waiting cannot help, as in a healthy two-node cluster.
pub(crate) fn decide_drain(
    voter_sets: &[Vec<VoterStatus>],
    pending_voters: &[NodeId],
    requester: NodeId,
) -> DrainDecision {
    let is_draining =
        |voter: &VoterStatus| voter.node == requester || voter.intent != DrainPhase::Idle;
    if voter_sets.iter().flatten().filter(|voter| voter.alive).all(is_draining) {
        return DrainDecision::AllStopping;
    }
    let missing = |voter: &VoterStatus| match voter.intent {
        DrainPhase::Stopping => Some((voter.node, BlockReason::Stopping)),
        DrainPhase::Idle | DrainPhase::Requested if !voter.fit => {
            Some((voter.node, BlockReason::Unfit))
        }
        DrainPhase::Idle | DrainPhase::Requested => None,
    };
    let others = |half: &Vec<VoterStatus>| -> Vec<VoterStatus> {
        half.iter().filter(|voter| voter.node != requester).copied().collect()
    };
    let is_short = |half: &&Vec<VoterStatus>| {
        others(half).iter().filter(|voter| missing(voter).is_none()).count() <= half.len() / 2
    };
    let mut short = voter_sets.iter().filter(is_short).peekable();
    if short.peek().is_none() {
        return DrainDecision::Allowed;
    }
    let mut blockers: Vec<_> = short.flat_map(others).filter_map(|voter| missing(&voter)).collect();
    blockers.extend(pending_voters.iter().map(|node| (*node, BlockReason::NoVoterYet)));
    blockers.sort_unstable_by_key(|(node, _)| *node);
    blockers.dedup_by_key(|(node, _)| *node);
    if blockers.is_empty() { DrainDecision::Allowed } else { DrainDecision::Blocked(blockers) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses one voter per word: `+` is healthy, `-` unhealthy and `x` unreachable. The suffix `t`
    /// means drain requested, and `g` drain granted.
    fn voter_set(text: &str) -> Vec<VoterStatus> {
        let voter = |(word, node): (&str, u64)| VoterStatus {
            node: NodeId(node),
            fit: word.starts_with('+'),
            alive: !word.starts_with('x'),
            intent: match &word[1..] {
                "t" => DrainPhase::Requested,
                "g" => DrainPhase::Stopping,
                _ => DrainPhase::Idle,
            },
        };
        text.split_whitespace().zip(1..).map(voter).collect()
    }

    fn blocked(nodes: &[(u64, BlockReason)]) -> DrainDecision {
        DrainDecision::Blocked(
            nodes.iter().map(|(node, reason)| (NodeId(*node), *reason)).collect(),
        )
    }

    #[test]
    fn drain_is_allowed_only_if_a_quorum_remains() {
        use BlockReason::{NoVoterYet, Stopping, Unfit};
        for (case, voters, requester, expected) in [
            ("all voters are healthy", "+ + +t", 3, DrainDecision::Allowed),
            ("one is down", "x + +t", 3, blocked(&[(1, Unfit)])),
            ("one is unhealthy", "- + +t", 3, blocked(&[(1, Unfit)])),
            ("one may already stop", "+ +g +t", 3, blocked(&[(2, Stopping)])),
            ("one has already stopped", "+ xg +t", 3, blocked(&[(2, Stopping)])),
            ("another request is pending", "+ +t +t", 3, DrainDecision::Allowed),
            ("a repeated request", "+ + +g", 3, DrainDecision::Allowed),
            ("all are draining", "+t +t +t", 3, DrainDecision::AllStopping),
            ("all are draining, one has stopped", "+t xg +t", 3, DrainDecision::AllStopping),
            ("all live voters are draining", "x +t +t", 3, DrainDecision::AllStopping),
            ("the other live voter may stop", "x +g +t", 3, DrainDecision::AllStopping),
            ("a single voter", "+t", 1, DrainDecision::AllStopping),
            ("two voters: waiting cannot help", "+ +t", 2, DrainDecision::Allowed),
            ("one may stop but still responds", "+g + +t", 3, blocked(&[(1, Stopping)])),
            ("two voters, the other unhealthy", "- +t", 2, blocked(&[(1, Unfit)])),
            ("five can spare two", "+ + +g + +t", 5, DrainDecision::Allowed),
            ("five cannot spare three", "+ x +g + +t", 5, blocked(&[(2, Unfit), (3, Stopping)])),
            ("the requester is unhealthy", "+ + -t", 3, DrainDecision::Allowed),
            ("unhealthy, and another is down", "x + -t", 3, blocked(&[(1, Unfit)])),
        ] {
            assert_eq!(
                decide_drain(&[voter_set(voters)], &[], NodeId(requester)),
                expected,
                "{case}: {voters}"
            );
        }
        let two = [voter_set("+ +t")];
        assert_eq!(decide_drain(&two, &[NodeId(3)], NodeId(2)), blocked(&[(3, NoVoterYet)]));
        assert_eq!(
            decide_drain(&[voter_set("+ + +t")], &[NodeId(4)], NodeId(3)),
            DrainDecision::Allowed
        );
        let joint = [voter_set("+ + +t"), voter_set("+ + +t x x")];
        let expected = blocked(&[(4, Unfit), (5, Unfit)]);
        assert_eq!(decide_drain(&joint, &[], NodeId(3)), expected, "both voter sets need a quorum");
    }
}
