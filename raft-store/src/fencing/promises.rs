//! Records each peer's promises: the votes it cast and the log entries it acknowledged.
//!
//! Raft is safe only if promises survive restarts. A disk can lose them silently: a log looks
//! complete after it was restored from an older copy, or if its last batch was corrupted before the
//! tail marker covered it. A starting member therefore asks its peers what they have seen from it
//! ([`crate::recovery`]), and a leader blocks a follower that lacks entries it acknowledged.
//!
//! Only promises that were durable on the peer are recorded. They are kept in memory, so they are
//! lost if all members restart at once.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::storage::raft_format;
use crate::types::{LogId, Vote};

/// The latest vote and acknowledgements seen from one member. Sent between nodes, so its encoding
/// must not change.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct PeerPromises {
    /// The last vote that the member cast or requested.
    #[serde(with = "raft_format")]
    pub(crate) vote: Option<Vote>,
    /// The leader that the member last followed, and the last entry it acknowledged to that leader.
    /// A later leader may truncate the entry.
    #[serde(with = "raft_format")]
    pub(crate) accepted: Option<(Vote, LogId)>,
    /// The last committed entry that the member is known to have stored. No leader may truncate it.
    #[serde(with = "raft_format")]
    pub(crate) held: Option<LogId>,
}

#[derive(Debug, Default)]
pub(crate) struct PromiseTracker(Mutex<BTreeMap<NodeId, PeerRecord>>);

#[derive(Debug, Default)]
struct PeerRecord {
    promised: PeerPromises,
    /// Whether the member's responses are ignored because it has lost entries that it acknowledged.
    blocked: bool,
}

impl PromiseTracker {
    pub(crate) fn record_vote(&self, member: NodeId, vote: &Vote) {
        let mut members = self.members();
        raise_vote(&mut members.entry(member).or_default().promised, vote);
    }

    /// Records that member `member` acknowledged entries up to `last` to the leader identified by
    /// `vote`, whose commit position was `committed`.
    pub(crate) fn record_ack(
        &self,
        member: NodeId,
        vote: &Vote,
        last: Option<LogId>,
        committed: Option<LogId>,
    ) {
        let mut members = self.members();
        let promised = &mut members.entry(member).or_default().promised;
        raise_vote(promised, vote);
        let Some(last) = last else { return };
        promised.accepted = match promised.accepted {
            Some((leader, before)) if is_same_leader(&leader, vote) => {
                Some((*vote, before.max(last)))
            }
            // Ignore a delayed acknowledgement from an earlier term.
            Some((leader, before)) if leader.leader_id().term > vote.leader_id().term => {
                Some((leader, before))
            }
            Some(_) | None => Some((*vote, last)),
        };
        // The acknowledged position and the commit position refer to the same leader's log, so the
        // lower of the two is both committed and stored on the follower.
        let stored_commit = committed.map(|committed| committed.min(last));
        promised.held = promised.held.max(stored_commit);
    }

    /// Records that member `member` has durably stored this committed entry.
    pub(crate) fn record_committed(&self, member: NodeId, committed: Option<LogId>) {
        let mut members = self.members();
        let promised = &mut members.entry(member).or_default().promised;
        promised.held = promised.held.max(committed);
    }

    pub(crate) fn get(&self, member: NodeId) -> PeerPromises {
        self.members().get(&member).map_or_else(PeerPromises::default, |member| member.promised)
    }

    /// Whether `member` can legitimately lack `entry`: it neither acknowledged it to this leader
    /// nor stored it as committed.
    pub(crate) fn may_lack(&self, member: NodeId, leader: &Vote, entry: &LogId) -> bool {
        let PeerPromises { accepted, held: stored_commit, .. } = self.get(member);
        let accepted = accepted.filter(|(to, _)| is_same_leader(to, leader)).map(|(_, last)| last);
        // openraft's log starts at index 0, so "nothing acknowledged" must be `None` rather than 0.
        accepted.max(stored_commit).is_none_or(|last| last.index() < entry.index())
    }

    /// Marks a member that has lost log entries, so that its responses are ignored.
    pub(crate) fn block(&self, member: NodeId) {
        self.members().entry(member).or_default().blocked = true;
    }

    /// Resumes Raft traffic with a member that was ignored for having lost log entries. Called when
    /// the member is about to check its own disk, after which it stops voting by itself if data is
    /// missing.
    pub(crate) fn unblock(&self, member: NodeId) {
        if let Some(member) = self.members().get_mut(&member) {
            member.blocked = false;
        }
    }

    /// Resumes Raft traffic with a member that was ignored for having lost log entries and now
    /// reports that nothing is missing. Also forgets which committed entries it had stored: if an
    /// operator told it to ignore the loss, it lacks them until the next leader resends them.
    pub(crate) fn unblock_and_reset(&self, member: NodeId) {
        if let Some(member) = self.members().get_mut(&member) {
            (member.blocked, member.promised.held) = (false, None);
        }
    }

    pub(crate) fn is_blocked(&self, member: NodeId) -> bool {
        self.members().get(&member).is_some_and(|member| member.blocked)
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<NodeId, PeerRecord>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn raise_vote(promised: &mut PeerPromises, vote: &Vote) {
    if promised.vote.is_none_or(|before| before.leader_id().term < vote.leader_id().term) {
        promised.vote = Some(*vote);
    }
}

/// Whether two votes have the same term and candidate. Ignores the flag that openraft sets on a
/// vote once its candidate is elected.
pub(crate) fn is_same_leader(one: &Vote, other: &Vote) -> bool {
    one.leader_id() == other.leader_id()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    const FOLLOWER: NodeId = NodeId(3);

    fn vote(term: u64, node: u64) -> Vote {
        Vote::new(term, node)
    }

    #[test]
    fn unknown_member_may_lack_the_first_entry() {
        assert!(PromiseTracker::default().may_lack(FOLLOWER, &vote(1, 1), &log_id(0, 0)));
    }

    #[test]
    fn highest_vote_and_ack_are_kept() {
        let promises = PromiseTracker::default();
        promises.record_vote(FOLLOWER, &vote(2, 1));
        promises.record_vote(FOLLOWER, &vote(1, 2));
        promises.record_ack(FOLLOWER, &vote(2, 1), Some(log_id(2, 7)), Some(log_id(2, 5)));
        promises.record_ack(FOLLOWER, &vote(2, 1), Some(log_id(2, 6)), Some(log_id(2, 6)));
        let promised = promises.get(FOLLOWER);
        assert_eq!(promised.vote, Some(vote(2, 1)));
        assert_eq!(promised.accepted, Some((vote(2, 1), log_id(2, 7))));
        assert_eq!(promised.held, Some(log_id(2, 6)));
        assert!(!promises.may_lack(FOLLOWER, &vote(2, 1), &log_id(2, 7)));
        assert!(promises.may_lack(FOLLOWER, &vote(2, 1), &log_id(2, 8)));

        // Under a new leader, the follower is only required to have the committed entries.
        assert!(promises.may_lack(FOLLOWER, &vote(3, 2), &log_id(2, 7)));
        assert!(!promises.may_lack(FOLLOWER, &vote(3, 2), &log_id(2, 6)));
        promises.record_ack(FOLLOWER, &vote(3, 2), Some(log_id(2, 6)), None);
        assert_eq!(promises.get(FOLLOWER).accepted, Some((vote(3, 2), log_id(2, 6))));
        assert_eq!(promises.get(NodeId(4)), PeerPromises::default());
    }
}
