//! Checks that this node's disk still holds the votes it cast and the log entries it acknowledged.

use std::cmp::Ordering;
use std::sync::Arc;

use model_types::NodeId;

use crate::config::AddressBook;
use crate::fencing::promises::{PeerPromises, is_same_leader};
use crate::state::StateStore;
use crate::storage::raft_format::decode;
use crate::types::{LogId, Vote, log_id};

#[derive(Clone, Debug)]
pub(crate) struct DurableState {
    log: wal::Log,
    store: Arc<StateStore>,
}

impl DurableState {
    pub(crate) fn new(log: wal::Log, store: Arc<StateStore>) -> Self {
        Self { log, store }
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        // Ignore decode errors: the write-ahead log verifies the stored vote's checksum at startup,
        // and fails to open if the vote is corrupt.
        self.log.state().vote.and_then(|vote| decode(&vote).ok())
    }

    /// Describes a vote or acknowledged entry that a peer has seen from this node but that is
    /// missing on disk. Returns `None` if nothing is missing.
    pub(crate) fn find_lost_data(
        &self,
        promised: &PeerPromises,
        members: &dyn AddressBook,
    ) -> Option<String> {
        let vote = self.vote();
        if let Some(cast_vote) = promised.vote
            && !vote.is_some_and(|vote| may_follow(&vote, &cast_vote))
        {
            let describe = |vote: Vote| {
                let candidate = members.label(NodeId(vote.leader_id.voted_for));
                format!("{candidate} in term {}", vote.leader_id.term)
            };
            let stored = vote.map_or_else(|| "none".into(), describe);
            let cast = describe(cast_vote);
            return Some(format!("it voted for {cast}, and the last vote here is for {stored}"));
        }
        // Require the entries that this node acknowledged to be on disk only if it still follows
        // the leader that sent them. A later leader may legitimately have truncated them.
        let accepted = promised
            .accepted
            .filter(|(leader, _)| vote.is_some_and(|vote| is_same_leader(&vote, leader)))
            .map(|(_, last)| last);
        for (action, entry) in [("acknowledged", accepted), ("held the committed", promised.held)] {
            if let Some(entry) = entry.filter(|entry| !self.holds(entry)) {
                return Some(format!(
                    "it {action} entry {} of term {}, and the log here ends at {}",
                    entry.index(),
                    **entry.committed_leader_id(),
                    self.log.state().last.map_or(0, |(index, _)| index),
                ));
            }
        }
        None
    }

    /// Returns the last log ID, at most `upto`, that is durable on this node and so can safely be
    /// reported to peers.
    pub(crate) fn durable_up_to(&self, upto: Option<LogId>) -> Option<LogId> {
        let durable = self.log.durable_index();
        let upto = upto?;
        if upto.index() <= durable { Some(upto) } else { self.entry(durable) }
    }

    pub(crate) fn holds_durably(&self, entry: &LogId) -> bool {
        self.holds(entry)
            && entry.index() <= self.log.durable_index().max(self.store.applied_index())
    }

    fn holds(&self, entry: &LogId) -> bool {
        // Applied and purged entries are committed, so comparing indexes is enough: only one entry
        // is ever committed at an index.
        let purged = self.log.state().purged.map_or(0, |purged| purged.index);
        entry.index() <= purged.max(self.store.applied_index())
            || self.entry(entry.index()).as_ref() == Some(entry)
    }

    fn entry(&self, index: u64) -> Option<LogId> {
        let stored = self.log.read(index..=index).ok()?;
        stored.first().map(|entry| log_id(entry.term, entry.index))
    }
}

/// Whether the stored `vote` is consistent with this node having cast `cast_vote` earlier. The two may
/// name different nodes in the same term, because a node overwrites its vote when it hears from
/// that term's elected leader.
fn may_follow(vote: &Vote, cast_vote: &Vote) -> bool {
    let elected = vote.committed && !cast_vote.committed;
    let vote = vote.leader_id();
    let cast_vote = cast_vote.leader_id();
    match vote.term.cmp(&cast_vote.term) {
        Ordering::Greater => true,
        Ordering::Equal => elected || vote.voted_for == cast_vote.voted_for,
        Ordering::Less => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_for_another_candidate_in_the_same_term_is_inconsistent() {
        let vote = Vote::new;
        assert!(may_follow(&vote(2, 1), &vote(2, 1)));
        assert!(may_follow(&Vote::new_committed(2, 1), &vote(2, 1)));
        assert!(may_follow(&vote(3, 2), &vote(2, 1)));
        assert!(!may_follow(&vote(2, 2), &vote(2, 1)));
        assert!(!may_follow(&vote(2, 2), &Vote::new_committed(2, 1)));
        assert!(!may_follow(&vote(1, 1), &vote(2, 1)));
        assert!(may_follow(&Vote::new_committed(2, 2), &vote(2, 1)), "the other one was elected");
    }
}
