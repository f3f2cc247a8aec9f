//! Decides whether a voter can stop without costing the cluster its quorum.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{MemberRole, NodeId};

use super::tracker::Book;
use crate::protocol::{Intent, Leave, Phase, Waits};
use crate::status::poller::{NodeView, Survey};

/// Member status, as seen by the node that grants a drain.
pub(crate) struct Seats {
    /// One set of voters, or the two halves of a joint configuration.
    pub(crate) halves: Vec<Vec<Seat>>,
    /// Learners that are waiting to be promoted to voters.
    pub(crate) coming: Vec<NodeId>,
    /// Reachable members whose release does not support the drain RPCs.
    pub(crate) older: BTreeSet<NodeId>,
    pub(crate) runs: BTreeMap<NodeId, u64>,
    names: BTreeMap<NodeId, String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) node: NodeId,
    /// Whether the voter is healthy and caught up, and so counts towards the quorum.
    fit: bool,
    /// Whether the voter has responded recently.
    alive: bool,
    pub(crate) intent: Intent,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Verdict {
    /// Every live voter is draining, so the whole cluster is stopping and there is no reason to
    /// wait.
    AllEnd,
    Spared,
    Waits(Vec<(NodeId, Missing)>),
}

/// Why a node does not count towards the quorum during a drain.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Missing {
    Unfit,
    LetGo,
    NoVoterYet,
}

impl Seats {
    pub(crate) fn of(survey: &Survey, said: &BTreeMap<NodeId, Leave>, book: &Book) -> Self {
        let seat = |node: NodeId| {
            let view = survey.nodes.iter().find(|view| view.node == node);
            let phase = view.and_then(|view| view.status.as_ref()).map(|status| status.phase);
            let takes_part = matches!(phase, Some(Phase::Serving | Phase::Draining));
            let intent = match said.get(&node) {
                _ if book.was_let_go(node) => Intent::Goes,
                Some(said) => said.intent,
                // Older releases report `Draining` only when they are already shutting down.
                None if phase == Some(Phase::Draining) => Intent::Goes,
                None => Intent::Stays,
            };
            Seat {
                node,
                fit: takes_part && view.is_some_and(NodeView::counts),
                alive: phase.is_some() || !book.is_gone(node),
                intent,
            }
        };
        let halves = survey.halves.iter();
        let halves = halves.map(|half| half.iter().map(|voter| seat(voter.node)).collect());
        let halves = halves.collect();
        let answering = || survey.nodes.iter().filter(|view| view.status.is_some());
        let coming = |view: &&NodeView| view.role == MemberRole::Voter && !view.votes;
        let older = |view: &&NodeView| !said.contains_key(&view.node);
        Self {
            halves,
            coming: answering().filter(coming).map(|view| view.node).collect(),
            older: answering().filter(older).map(|view| view.node).collect(),
            runs: said.iter().map(|(node, said)| (*node, said.run)).collect(),
            names: survey.nodes.iter().map(|view| (view.node, view.name.clone())).collect(),
        }
    }

    /// Returns a reason to wait if another voter was allowed to stop and has not yet restarted or
    /// been removed.
    pub(crate) fn wait_for_released(&self, node: NodeId) -> Option<Waits> {
        let mut seats = self.halves.iter().flatten();
        let released = seats.find(|seat| seat.node != node && seat.intent == Intent::Goes)?;
        Some(self.in_words(vec![(released.node, Missing::LetGo)]))
    }

    pub(crate) fn in_words(&self, missing: Vec<(NodeId, Missing)>) -> Waits {
        let words = missing.iter().map(|(node, why)| {
            let name = self.names.get(node).map_or("a node that was removed", String::as_str);
            match why {
                Missing::Unfit => format!(
                    "{name} does not serve (delete the pod of {name}: it comes back with the new \
                     revision)"
                ),
                Missing::LetGo => format!("{name} was allowed to stop and has not come back yet"),
                Missing::NoVoterYet => format!("{name} does not vote yet"),
            }
        });
        let why = Some(words.collect::<Vec<_>>().join("; "));
        Waits { nodes: missing.into_iter().map(|(node, _)| node).collect(), why }
    }
}

/// Decides whether a voter may stop: the remaining healthy voters must form a quorum in every voter
/// set. The drain is also allowed if waiting cannot help, as in a healthy two-node cluster.
pub(crate) fn spare(halves: &[Vec<Seat>], coming: &[NodeId], asks: NodeId) -> Verdict {
    let ends = |seat: &Seat| seat.node == asks || seat.intent != Intent::Stays;
    if halves.iter().flatten().filter(|seat| seat.alive).all(ends) {
        return Verdict::AllEnd;
    }
    let missing = |seat: &Seat| match seat.intent {
        Intent::Goes => Some((seat.node, Missing::LetGo)),
        Intent::Stays | Intent::Told if !seat.fit => Some((seat.node, Missing::Unfit)),
        Intent::Stays | Intent::Told => None,
    };
    let others = |half: &Vec<Seat>| -> Vec<Seat> {
        half.iter().filter(|seat| seat.node != asks).copied().collect()
    };
    let is_short = |half: &&Vec<Seat>| {
        others(half).iter().filter(|seat| missing(seat).is_none()).count() <= half.len() / 2
    };
    let mut short = halves.iter().filter(is_short).peekable();
    if short.peek().is_none() {
        return Verdict::Spared;
    }
    let mut waits: Vec<_> = short.flat_map(others).filter_map(|seat| missing(&seat)).collect();
    waits.extend(coming.iter().map(|node| (*node, Missing::NoVoterYet)));
    waits.sort_unstable_by_key(|(node, _)| *node);
    waits.dedup_by_key(|(node, _)| *node);
    if waits.is_empty() { Verdict::Spared } else { Verdict::Waits(waits) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses one voter per word: `+` is healthy, `-` unhealthy and `x` unreachable. The suffix `t`
    /// means drain requested, and `g` drain granted.
    fn half(text: &str) -> Vec<Seat> {
        let seat = |(word, node): (&str, u64)| Seat {
            node: NodeId(node),
            fit: word.starts_with('+'),
            alive: !word.starts_with('x'),
            intent: match &word[1..] {
                "t" => Intent::Told,
                "g" => Intent::Goes,
                _ => Intent::Stays,
            },
        };
        text.split_whitespace().zip(1..).map(seat).collect()
    }

    fn waits(nodes: &[(u64, Missing)]) -> Verdict {
        Verdict::Waits(nodes.iter().map(|(node, why)| (NodeId(*node), *why)).collect())
    }

    #[test]
    fn who_may_go() {
        use Missing::{LetGo, NoVoterYet, Unfit};
        for (story, voters, asks, expected) in [
            ("all are there", "+ + +t", 3, Verdict::Spared),
            ("one is down", "x + +t", 3, waits(&[(1, Unfit)])),
            ("one has no slot", "- + +t", 3, waits(&[(1, Unfit)])),
            ("one was let go", "+ +g +t", 3, waits(&[(2, LetGo)])),
            ("it went", "+ xg +t", 3, waits(&[(2, LetGo)])),
            ("one is told too, and waits", "+ +t +t", 3, Verdict::Spared),
            ("it was let go before", "+ + +g", 3, Verdict::Spared),
            ("all are told", "+t +t +t", 3, Verdict::AllEnd),
            ("all are told, and one went", "+t xg +t", 3, Verdict::AllEnd),
            ("all that live are told", "x +t +t", 3, Verdict::AllEnd),
            ("one that was let go still answers", "x +g +t", 3, Verdict::AllEnd),
            ("it is alone", "+t", 1, Verdict::AllEnd),
            ("of two one is never spared", "+ +t", 2, Verdict::Spared),
            ("one was let go, and answers still", "+g + +t", 3, waits(&[(1, LetGo)])),
            ("of two, the other is down", "- +t", 2, waits(&[(1, Unfit)])),
            ("five can spare two", "+ + +g + +t", 5, Verdict::Spared),
            ("and no third", "+ x +g + +t", 5, waits(&[(2, Unfit), (3, LetGo)])),
            ("the one that asks is the sick one", "+ + -t", 3, Verdict::Spared),
            ("and another is down", "x + -t", 3, waits(&[(1, Unfit)])),
        ] {
            assert_eq!(spare(&[half(voters)], &[], NodeId(asks)), expected, "{story}: {voters}");
        }
        let two = [half("+ +t")];
        assert_eq!(spare(&two, &[NodeId(3)], NodeId(2)), waits(&[(3, NoVoterYet)]));
        assert_eq!(spare(&[half("+ + +t")], &[NodeId(4)], NodeId(3)), Verdict::Spared);
        let joint = [half("+ + +t"), half("+ + +t x x")];
        let expected = waits(&[(4, Unfit), (5, Unfit)]);
        assert_eq!(spare(&joint, &[], NodeId(3)), expected, "every half needs its quorum");
    }
}
