//! Decides whether a voter can stop without costing the cluster its quorum.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{MemberRole, NodeId};

use super::tracker::DrainTracker;
use crate::protocol::{DrainBlockers, DrainPhase, DrainStatus, Phase};
use crate::status::poller::{MemberSurvey, NodeView};

/// Member status, as seen by the node that grants a drain.
pub(crate) struct VoterStatuses {
    /// One set of voters, or the two halves of a joint configuration.
    pub(crate) halves: Vec<Vec<VoterStatus>>,
    /// Learners that are waiting to be promoted to voters.
    pub(crate) pending_voters: Vec<NodeId>,
    /// Reachable members whose release does not support the drain RPCs.
    pub(crate) legacy_members: BTreeSet<NodeId>,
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
        let seat = |node: NodeId| {
            let view = survey.nodes.iter().find(|view| view.node == node);
            let phase = view.and_then(|view| view.status.as_ref()).map(|status| status.phase);
            let takes_part = matches!(phase, Some(Phase::Serving | Phase::Draining));
            let intent = match reported.get(&node) {
                _ if tracker.is_granted(node) => DrainPhase::Stopping,
                Some(reported) => reported.intent,
                // Older releases report `Draining` only when they are already shutting down.
                None if phase == Some(Phase::Draining) => DrainPhase::Stopping,
                None => DrainPhase::Idle,
            };
            VoterStatus {
                node,
                fit: takes_part && view.is_some_and(NodeView::is_dependable),
                alive: phase.is_some() || !tracker.is_down(node),
                intent,
            }
        };
        let halves = survey.halves.iter();
        let halves = halves.map(|half| half.iter().map(|voter| seat(voter.node)).collect());
        let halves = halves.collect();
        let answering = || survey.nodes.iter().filter(|view| view.status.is_some());
        let pending_voters = |view: &&NodeView| view.role == MemberRole::Voter && !view.votes;
        let older = |view: &&NodeView| !reported.contains_key(&view.node);
        Self {
            halves,
            pending_voters: answering().filter(pending_voters).map(|view| view.node).collect(),
            legacy_members: answering().filter(older).map(|view| view.node).collect(),
            runs: reported.iter().map(|(node, reported)| (*node, reported.run)).collect(),
            names: survey.nodes.iter().map(|view| (view.node, view.name.clone())).collect(),
        }
    }

    /// Returns a reason to wait if another voter was allowed to stop and has not yet restarted or
    /// been removed.
    pub(crate) fn wait_for_released(&self, node: NodeId) -> Option<DrainBlockers> {
        let mut seats = self.halves.iter().flatten();
        let released =
            seats.find(|seat| seat.node != node && seat.intent == DrainPhase::Stopping)?;
        Some(self.describe(vec![(released.node, BlockReason::Stopping)]))
    }

    pub(crate) fn describe(&self, missing: Vec<(NodeId, BlockReason)>) -> DrainBlockers {
        let words = missing.iter().map(|(node, why)| {
            let name = self.names.get(node).map_or("a node that was removed", String::as_str);
            match why {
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
        let why = Some(words.collect::<Vec<_>>().join("; "));
        DrainBlockers { nodes: missing.into_iter().map(|(node, _)| node).collect(), why }
    }
}

/// Decides whether a voter may stop: the remaining healthy voters must form a quorum in every voter
/// set. The drain is also allowed if waiting cannot help, as in a healthy two-node cluster.
pub(crate) fn decide_drain(
    halves: &[Vec<VoterStatus>],
    pending_voters: &[NodeId],
    requester: NodeId,
) -> DrainDecision {
    let ends = |seat: &VoterStatus| seat.node == requester || seat.intent != DrainPhase::Idle;
    if halves.iter().flatten().filter(|seat| seat.alive).all(ends) {
        return DrainDecision::AllStopping;
    }
    let missing = |seat: &VoterStatus| match seat.intent {
        DrainPhase::Stopping => Some((seat.node, BlockReason::Stopping)),
        DrainPhase::Idle | DrainPhase::Requested if !seat.fit => {
            Some((seat.node, BlockReason::Unfit))
        }
        DrainPhase::Idle | DrainPhase::Requested => None,
    };
    let others = |half: &Vec<VoterStatus>| -> Vec<VoterStatus> {
        half.iter().filter(|seat| seat.node != requester).copied().collect()
    };
    let is_short = |half: &&Vec<VoterStatus>| {
        others(half).iter().filter(|seat| missing(seat).is_none()).count() <= half.len() / 2
    };
    let mut short = halves.iter().filter(is_short).peekable();
    if short.peek().is_none() {
        return DrainDecision::Allowed;
    }
    let mut waits: Vec<_> = short.flat_map(others).filter_map(|seat| missing(&seat)).collect();
    waits.extend(pending_voters.iter().map(|node| (*node, BlockReason::NoVoterYet)));
    waits.sort_unstable_by_key(|(node, _)| *node);
    waits.dedup_by_key(|(node, _)| *node);
    if waits.is_empty() { DrainDecision::Allowed } else { DrainDecision::Blocked(waits) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses one voter per word: `+` is healthy, `-` unhealthy and `x` unreachable. The suffix `t`
    /// means drain requested, and `g` drain granted.
    fn half(text: &str) -> Vec<VoterStatus> {
        let seat = |(word, node): (&str, u64)| VoterStatus {
            node: NodeId(node),
            fit: word.starts_with('+'),
            alive: !word.starts_with('x'),
            intent: match &word[1..] {
                "t" => DrainPhase::Requested,
                "g" => DrainPhase::Stopping,
                _ => DrainPhase::Idle,
            },
        };
        text.split_whitespace().zip(1..).map(seat).collect()
    }

    fn waits(nodes: &[(u64, BlockReason)]) -> DrainDecision {
        DrainDecision::Blocked(nodes.iter().map(|(node, why)| (NodeId(*node), *why)).collect())
    }

    #[test]
    fn drain_is_allowed_only_if_a_quorum_remains() {
        use BlockReason::{NoVoterYet, Stopping, Unfit};
        for (case, voters, requester, expected) in [
            ("all voters are healthy", "+ + +t", 3, DrainDecision::Allowed),
            ("one is down", "x + +t", 3, waits(&[(1, Unfit)])),
            ("one is unhealthy", "- + +t", 3, waits(&[(1, Unfit)])),
            ("one may already stop", "+ +g +t", 3, waits(&[(2, Stopping)])),
            ("one has already stopped", "+ xg +t", 3, waits(&[(2, Stopping)])),
            ("another request is pending", "+ +t +t", 3, DrainDecision::Allowed),
            ("a repeated request", "+ + +g", 3, DrainDecision::Allowed),
            ("all are draining", "+t +t +t", 3, DrainDecision::AllStopping),
            ("all are draining, one has stopped", "+t xg +t", 3, DrainDecision::AllStopping),
            ("all live voters are draining", "x +t +t", 3, DrainDecision::AllStopping),
            ("the other live voter may stop", "x +g +t", 3, DrainDecision::AllStopping),
            ("a single voter", "+t", 1, DrainDecision::AllStopping),
            ("two voters: waiting cannot help", "+ +t", 2, DrainDecision::Allowed),
            ("one may stop but still responds", "+g + +t", 3, waits(&[(1, Stopping)])),
            ("two voters, the other unhealthy", "- +t", 2, waits(&[(1, Unfit)])),
            ("five can spare two", "+ + +g + +t", 5, DrainDecision::Allowed),
            ("five cannot spare three", "+ x +g + +t", 5, waits(&[(2, Unfit), (3, Stopping)])),
            ("the requester is unhealthy", "+ + -t", 3, DrainDecision::Allowed),
            ("unhealthy, and another is down", "x + -t", 3, waits(&[(1, Unfit)])),
        ] {
            assert_eq!(
                decide_drain(&[half(voters)], &[], NodeId(requester)),
                expected,
                "{case}: {voters}"
            );
        }
        let two = [half("+ +t")];
        assert_eq!(decide_drain(&two, &[NodeId(3)], NodeId(2)), waits(&[(3, NoVoterYet)]));
        assert_eq!(
            decide_drain(&[half("+ + +t")], &[NodeId(4)], NodeId(3)),
            DrainDecision::Allowed
        );
        let joint = [half("+ + +t"), half("+ + +t x x")];
        let expected = waits(&[(4, Unfit), (5, Unfit)]);
        assert_eq!(decide_drain(&joint, &[], NodeId(3)), expected, "both voter sets need a quorum");
    }
}
