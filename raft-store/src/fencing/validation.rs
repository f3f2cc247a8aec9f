//! Rejects Raft messages that no correct member would send. openraft trusts its input, so messages
//! are validated first.
//!
//! This is not Byzantine fault tolerance. It only prevents a single bad message from halting the
//! cluster permanently.

use openraft::raft::{AppendEntriesRequest, VoteRequest};
use thiserror::Error;

use crate::fencing::promises::Promised;
use crate::types::{SnapshotMeta, TypeConfig, Vote, term_of};

/// The most by which a peer's term may exceed this node's: enough for one election per second for
/// 136 years. The limit matters because terms never decrease, and no leader can be elected after
/// term `u64::MAX`.
pub(crate) const TERM_LEAP_MAX: u64 = 1 << 32;

#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub(crate) enum Incredible {
    #[error("term {told} is more than 2^32 above this node's term {own}")]
    Term { told: u64, own: u64 },
    #[error("a vote request claims that its candidate is already elected")]
    Elected,
    #[error("the sender of the log entries is not an elected leader")]
    Unelected,
    #[error("log entries must be consecutive and not from a later term than their leader's")]
    Disordered,
}

pub(crate) fn check_term(told: &Vote, own: u64) -> Result<(), Incredible> {
    let told = told.leader_id().term;
    if told.saturating_sub(own) > TERM_LEAP_MAX {
        Err(Incredible::Term { told, own })
    } else {
        Ok(())
    }
}

pub(crate) fn check_candidate(
    request: &VoteRequest<TypeConfig>,
    own: u64,
) -> Result<(), Incredible> {
    check_term(&request.vote, own)?;
    if request.vote.committed { Err(Incredible::Elected) } else { Ok(()) }
}

pub(crate) fn check_leader(vote: &Vote, own: u64) -> Result<(), Incredible> {
    check_term(vote, own)?;
    if vote.committed { Ok(()) } else { Err(Incredible::Unelected) }
}

pub(crate) fn check_append(
    append: &AppendEntriesRequest<TypeConfig>,
    own: u64,
) -> Result<(), Incredible> {
    check_leader(&append.vote, own)?;
    let mut last = append.prev_log_id;
    for entry in &append.entries {
        let next = last.map_or(Some(0), |last| last.index().checked_add(1));
        if next != Some(entry.log_id.index()) || last > Some(entry.log_id) {
            return Err(Incredible::Disordered);
        }
        last = Some(entry.log_id);
    }
    let latest = term_of(last.max(append.leader_commit).as_ref());
    if latest > append.vote.leader_id().term { Err(Incredible::Disordered) } else { Ok(()) }
}

/// Rejects a snapshot from a later term than its sender's, which would fail an assertion in
/// openraft.
pub(crate) fn check_snapshot(vote: &Vote, meta: &SnapshotMeta, own: u64) -> Result<(), Incredible> {
    check_leader(vote, own)?;
    let is_later = term_of(meta.last_log_id.as_ref()) > vote.leader_id().term;
    if is_later { Err(Incredible::Disordered) } else { Ok(()) }
}

pub(crate) fn check_promised(promised: &Promised, own: u64) -> Result<(), Incredible> {
    promised.vote.map_or(Ok(()), |vote| check_term(&vote, own))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Entry, Payload, log_id};

    #[test]
    fn a_term_is_believed_up_to_a_leap_above_the_own() {
        for (told, is_believed) in
            [(0, true), (7 + TERM_LEAP_MAX, true), (8 + TERM_LEAP_MAX, false), (u64::MAX, false)]
        {
            assert_eq!(check_term(&Vote::new(told, 2), 7).is_ok(), is_believed, "{told}");
        }
    }

    #[test]
    fn a_snapshot_is_not_of_a_later_term_than_its_leader() {
        let of = |term| SnapshotMeta { last_log_id: Some(log_id(term, 9)), ..Default::default() };
        assert_eq!(check_snapshot(&Vote::new_committed(3, 1), &of(3), 3), Ok(()));
        assert_eq!(
            check_snapshot(&Vote::new_committed(3, 1), &of(4), 3),
            Err(Incredible::Disordered)
        );
    }

    #[test]
    fn entries_follow_on_one_another() {
        for (before, entries, is_believed) in [
            (None, &[(0, 0), (1, 1)][..], true),
            (Some((2, 5)), &[(2, 6), (3, 7)], true),
            (Some((2, 5)), &[], true),
            (None, &[(1, 1)], false),
            (Some((2, 5)), &[(2, 7)], false),
            (Some((2, 5)), &[(1, 6)], false),
            (Some((2, 5)), &[(4, 6)], false),
            (Some((2, u64::MAX)), &[(2, 0)], false),
        ] {
            let id = |&(term, index): &(u64, u64)| log_id(term, index);
            let entry = |at| Entry { log_id: id(at), payload: Payload::Blank };
            let append = AppendEntriesRequest {
                vote: Vote::new_committed(3, 1),
                prev_log_id: before.as_ref().map(id),
                entries: entries.iter().map(entry).collect(),
                leader_commit: None,
            };
            assert_eq!(check_append(&append, 3).is_ok(), is_believed, "{before:?} {entries:?}");
        }
    }
}
