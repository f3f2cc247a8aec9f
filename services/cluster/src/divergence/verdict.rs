//! Decides from the members' digests whose state differs.

use std::collections::{BTreeMap, BTreeSet};

use model_types::NodeId;
use raft_store::Digests;

/// The result of comparing one member's state with the others'.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Verdict {
    /// Too few members have a digest at the same log index.
    Unknown,
    Agrees,
    /// A majority of all voters has another digest at this index.
    Diverged {
        index: u64,
    },
    /// These members have another digest, but no digest has a majority.
    Undecided {
        others: Vec<NodeId>,
    },
}

/// The digests of the members that responded.
pub(super) struct Comparison {
    pub(super) digests: BTreeMap<NodeId, Digests>,
    /// All voters: one set, or the two halves of a joint configuration.
    pub(super) voters: Vec<BTreeSet<NodeId>>,
}

impl Comparison {
    /// Judges a member by the newest log index at which a majority agrees. A later difference is
    /// undecided, unless it is with a member that has diverged.
    pub(super) fn verdict(&self, node: NodeId) -> Verdict {
        let decided = self.newest_decided(node);
        if let Some((index, false)) = decided {
            return Verdict::Diverged { index };
        }
        let has_diverged = |other| matches!(self.newest_decided(other), Some((_, false)));
        let is_later = |index: u64| decided.is_none_or(|(decided, _)| index > decided);
        for (index, own) in self.newest_first(node).take_while(|(index, _)| is_later(*index)) {
            let differing =
                self.at(index).filter(|(other, digest)| *digest != own && !has_diverged(*other));
            let others: Vec<_> = differing.map(|(other, _)| other).collect();
            if !others.is_empty() {
                return Verdict::Undecided { others };
            }
        }
        decided.map_or(Verdict::Unknown, |_| Verdict::Agrees)
    }

    /// Returns the member's newest index that has a majority, and whether the member agrees with it.
    fn newest_decided(&self, node: NodeId) -> Option<(u64, bool)> {
        self.newest_first(node).find_map(|(index, own)| Some((index, self.majority(index)? == own)))
    }

    fn majority(&self, index: u64) -> Option<[u8; 32]> {
        let has_majority = |digest: &[u8; 32]| {
            let holders = || self.at(index).filter(|(_, other)| other == digest);
            let is_majority_of = |half: &BTreeSet<NodeId>| {
                holders().filter(|(node, _)| half.contains(node)).count() > half.len() / 2
            };
            !self.voters.is_empty() && self.voters.iter().all(is_majority_of)
        };
        self.at(index).map(|(_, digest)| digest).find(has_majority)
    }

    fn at(&self, index: u64) -> impl Iterator<Item = (NodeId, [u8; 32])> {
        self.digests.iter().filter_map(move |(node, digests)| Some((*node, *digests.get(&index)?)))
    }

    fn newest_first(&self, node: NodeId) -> impl Iterator<Item = (u64, [u8; 32])> {
        let digests = self.digests.get(&node).into_iter().flatten().rev();
        digests.map(|(index, digest)| (*index, *digest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word has one node's digests at the indexes 0, 1 and so on. A dot is a missing digest.
    fn verdicts(digests: &str, voters: &[&[u64]]) -> String {
        let parse = |word: &str| {
            let known = (0..).zip(word.bytes()).filter(|(_, digest)| *digest != b'.');
            known.map(|(index, digest)| (index, [digest; 32])).collect()
        };
        let comparison = Comparison {
            digests: (1..).map(NodeId).zip(digests.split(' ').map(parse)).collect(),
            voters: voters.iter().map(|half| half.iter().copied().map(NodeId).collect()).collect(),
        };
        let word = |node: &NodeId| match comparison.verdict(*node) {
            Verdict::Unknown => "unknown",
            Verdict::Agrees => "agrees",
            Verdict::Diverged { .. } => "diverged",
            Verdict::Undecided { .. } => "undecided",
        };
        comparison.digests.keys().map(word).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_a_majority_of_all_voters_names_a_member() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        for (digests, voters, expected) in [
            ("ab ab ab", three, "agrees agrees agrees"),
            ("ab ab ax", three, "agrees agrees diverged"),
            ("abc ab. axy", three, "agrees agrees diverged"),
            ("a.. .b. ..c", three, "unknown unknown unknown"),
            ("ab ab ..", three, "agrees agrees unknown"),
            ("ab ax ..", three, "undecided undecided unknown"),
            ("ab ax a.", three, "undecided undecided agrees"),
            ("a b c", three, "undecided undecided undecided"),
            // Standbys are judged, but do not count.
            ("a a a x", three, "agrees agrees agrees diverged"),
            ("a x . x x", three, "undecided undecided unknown undecided undecided"),
            // A majority of those that respond is not enough.
            ("a a x", &[&[1, 2, 3, 4, 5]], "undecided undecided undecided"),
            ("a a x x", &[&[1, 2, 3], &[1, 3, 4]], "undecided undecided undecided undecided"),
            ("a x", &[], "undecided undecided"),
        ] {
            assert_eq!(verdicts(digests, voters), expected, "{digests}");
        }
    }
}
