//! What the other members have promised, as this node observed it: the votes they gave and the
//! entries they acknowledged.
//!
//! Raft is safe only if a member keeps these promises over every restart. A disk can break them
//! without a trace: a log that was restored from an older copy, or whose last batch was damaged
//! before it was marked, looks complete. The other members remember. So a member that starts asks
//! them ([`crate::recovery`]), and a leader stops trusting a member that lacks what it had
//! acknowledged (the fence, in [`crate::network`]).
//!
//! Only promises that were durable at the member when it made them are recorded here. The records
//! are in memory only: after a restart of all members at once they are gone.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::types::{LogId, Vote};

/// What one member has promised. Crosses the wire: its shape does not change.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Promised {
    /// The last vote that it gave or asked for.
    pub(crate) vote: Option<Vote>,
    /// The leader that it last followed, and the last entry that it acknowledged to that leader. A
    /// later leader may truncate that entry.
    pub(crate) accepted: Option<(Vote, LogId)>,
    /// The last committed entry that it held. No leader may truncate that.
    pub(crate) held: Option<LogId>,
}

#[derive(Debug, Default)]
pub(crate) struct Promises(Mutex<BTreeMap<NodeId, Member>>);

#[derive(Debug, Default)]
struct Member {
    promised: Promised,
    /// It lacks entries that it had acknowledged. Its answers are ignored.
    fenced: bool,
}

impl Promises {
    pub(crate) fn voted(&self, by: NodeId, vote: &Vote) {
        let mut members = self.members();
        raise_vote(&mut members.entry(by).or_default().promised, vote);
    }

    /// `by` acknowledged everything up to `last` to the leader that `vote` elected. That leader had
    /// committed everything up to `committed`.
    pub(crate) fn accepted(
        &self,
        by: NodeId,
        vote: &Vote,
        last: Option<LogId>,
        committed: Option<LogId>,
    ) {
        let mut members = self.members();
        let promised = &mut members.entry(by).or_default().promised;
        raise_vote(promised, vote);
        let Some(last) = last else { return };
        promised.accepted = match promised.accepted {
            Some((leader, before)) if is_same_leader(&leader, vote) => {
                Some((*vote, before.max(last)))
            }
            // A late answer to an earlier leader.
            Some((leader, before)) if leader.leader_id().term > vote.leader_id().term => {
                Some((leader, before))
            }
            Some(_) | None => Some((*vote, last)),
        };
        // Both positions are in one leader's log, so the lower one is committed and held.
        let held = committed.map(|committed| committed.min(last));
        promised.held = promised.held.max(held);
    }

    /// `by` called this entry committed, and held it durably when it did.
    pub(crate) fn holds(&self, by: NodeId, committed: Option<LogId>) {
        let mut members = self.members();
        let promised = &mut members.entry(by).or_default().promised;
        promised.held = promised.held.max(committed);
    }

    pub(crate) fn of(&self, member: NodeId) -> Promised {
        self.members().get(&member).map_or_else(Promised::default, |member| member.promised)
    }

    /// Whether a member that follows this leader may lack this entry without breaking a promise.
    pub(crate) fn may_lack(&self, member: NodeId, leader: &Vote, entry: &LogId) -> bool {
        let Promised { accepted, held, .. } = self.of(member);
        let accepted = accepted.filter(|(to, _)| is_same_leader(to, leader)).map(|(_, last)| last);
        accepted.max(held).is_none_or(|last| last.index() < entry.index())
    }

    /// Ignores what the member answers from now on.
    pub(crate) fn fence(&self, member: NodeId) {
        self.members().entry(member).or_default().fenced = true;
    }

    /// The member compares itself with what it promised.
    pub(crate) fn unfence(&self, member: NodeId) {
        if let Some(member) = self.members().get_mut(&member) {
            member.fenced = false;
        }
    }

    /// The member says that it owes nothing. If an operator decided that, it may lack committed
    /// entries, and the next leader sends them again.
    pub(crate) fn acquit(&self, member: NodeId) {
        if let Some(member) = self.members().get_mut(&member) {
            (member.fenced, member.promised.held) = (false, None);
        }
    }

    pub(crate) fn is_fenced(&self, member: NodeId) -> bool {
        self.members().get(&member).is_some_and(|member| member.fenced)
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<NodeId, Member>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn raise_vote(promised: &mut Promised, vote: &Vote) {
    if promised.vote.is_none_or(|before| before.leader_id().term < vote.leader_id().term) {
        promised.vote = Some(*vote);
    }
}

/// Compares only term and candidate: a vote stays the same vote once its candidate is elected.
pub(crate) fn is_same_leader(one: &Vote, other: &Vote) -> bool {
    one.leader_id() == other.leader_id()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    const F: NodeId = NodeId(3);

    fn vote(term: u64, node: u64) -> Vote {
        Vote::new(term, node)
    }

    #[test]
    fn the_first_entry_of_all_may_be_lacking_too() {
        assert!(Promises::default().may_lack(F, &vote(1, 1), &log_id(0, 0)));
    }

    #[test]
    fn the_highest_of_what_was_promised_is_remembered() {
        let promises = Promises::default();
        promises.voted(F, &vote(2, 1));
        promises.voted(F, &vote(1, 2));
        promises.accepted(F, &vote(2, 1), Some(log_id(2, 7)), Some(log_id(2, 5)));
        promises.accepted(F, &vote(2, 1), Some(log_id(2, 6)), Some(log_id(2, 6)));
        let promised = promises.of(F);
        assert_eq!(promised.vote, Some(vote(2, 1)));
        assert_eq!(promised.accepted, Some((vote(2, 1), log_id(2, 7))));
        assert_eq!(promised.held, Some(log_id(2, 6)));
        assert!(!promises.may_lack(F, &vote(2, 1), &log_id(2, 7)));
        assert!(promises.may_lack(F, &vote(2, 1), &log_id(2, 8)));

        // Towards a later leader only what is committed still binds it.
        assert!(promises.may_lack(F, &vote(3, 2), &log_id(2, 7)));
        assert!(!promises.may_lack(F, &vote(3, 2), &log_id(2, 6)));
        promises.accepted(F, &vote(3, 2), Some(log_id(2, 6)), None);
        assert_eq!(promises.of(F).accepted, Some((vote(3, 2), log_id(2, 6))));
        assert_eq!(promises.of(NodeId(4)), Promised::default());
    }
}
