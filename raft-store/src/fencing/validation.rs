//! Rejects Raft messages that no correct member would send. openraft trusts its input, so messages
//! are validated first.
//!
//! This is not Byzantine fault tolerance. It only prevents a single bad message from halting the
//! cluster permanently.

use openraft::raft::{AppendEntriesRequest, VoteRequest};
use thiserror::Error;

use crate::fencing::promises::PeerPromises;
use crate::types::{SnapshotMeta, TypeConfig, Vote, term_of};

/// The most by which a peer's term may exceed this node's: enough for one election per second for
/// 136 years. The limit matters because terms never decrease, and no leader can be elected after
/// term `u64::MAX`.
pub(crate) const TERM_JUMP_MAX: u64 = 1 << 32;

#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub(crate) enum InvalidMessage {
    #[error("term {peer_term} is more than 2^32 above this node's term {own_term}")]
    Term { peer_term: u64, own_term: u64 },
    #[error("a vote request claims that its candidate is already elected")]
    CandidateAlreadyElected,
    #[error("the sender of the log entries is not an elected leader")]
    SenderNotElected,
    #[error("log entries must be consecutive and not from a later term than their leader's")]
    EntriesOutOfOrder,
}

pub(crate) fn check_term(peer: &Vote, own_term: u64) -> Result<(), InvalidMessage> {
    let peer = peer.leader_id().term;
    if peer.saturating_sub(own_term) > TERM_JUMP_MAX {
        Err(InvalidMessage::Term { peer_term: peer, own_term })
    } else {
        Ok(())
    }
}

pub(crate) fn check_candidate(
    request: &VoteRequest<TypeConfig>,
    own_term: u64,
) -> Result<(), InvalidMessage> {
    check_term(&request.vote, own_term)?;
    if request.vote.committed { Err(InvalidMessage::CandidateAlreadyElected) } else { Ok(()) }
}

pub(crate) fn check_leader(vote: &Vote, own_term: u64) -> Result<(), InvalidMessage> {
    check_term(vote, own_term)?;
    if vote.committed { Ok(()) } else { Err(InvalidMessage::SenderNotElected) }
}

pub(crate) fn check_append(
    append: &AppendEntriesRequest<TypeConfig>,
    own_term: u64,
) -> Result<(), InvalidMessage> {
    check_leader(&append.vote, own_term)?;
    let mut last = append.prev_log_id;
    for entry in &append.entries {
        let next = last.map_or(Some(0), |last| last.index().checked_add(1));
        if next != Some(entry.log_id.index()) || last > Some(entry.log_id) {
            return Err(InvalidMessage::EntriesOutOfOrder);
        }
        last = Some(entry.log_id);
    }
    let latest = term_of(last.max(append.leader_commit).as_ref());
    if latest > append.vote.leader_id().term {
        Err(InvalidMessage::EntriesOutOfOrder)
    } else {
        Ok(())
    }
}

/// Rejects a snapshot from a later term than its sender's, which would fail an assertion in
/// openraft.
pub(crate) fn check_snapshot(
    vote: &Vote,
    meta: &SnapshotMeta,
    own_term: u64,
) -> Result<(), InvalidMessage> {
    check_leader(vote, own_term)?;
    let is_later = term_of(meta.last_log_id.as_ref()) > vote.leader_id().term;
    if is_later { Err(InvalidMessage::EntriesOutOfOrder) } else { Ok(()) }
}

pub(crate) fn check_promised(promised: &PeerPromises, own_term: u64) -> Result<(), InvalidMessage> {
    promised.vote.map_or(Ok(()), |vote| check_term(&vote, own_term))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Entry, Payload, log_id};

    #[test]
    fn term_is_accepted_up_to_the_jump_limit() {
        for (peer, is_valid) in
            [(0, true), (7 + TERM_JUMP_MAX, true), (8 + TERM_JUMP_MAX, false), (u64::MAX, false)]
        {
            assert_eq!(check_term(&Vote::new(peer, 2), 7).is_ok(), is_valid, "{peer}");
        }
    }

    #[test]
    fn snapshot_term_must_not_exceed_leader_term() {
        let meta_with_term =
            |term| SnapshotMeta { last_log_id: Some(log_id(term, 9)), ..Default::default() };
        assert_eq!(check_snapshot(&Vote::new_committed(3, 1), &meta_with_term(3), 3), Ok(()));
        assert_eq!(
            check_snapshot(&Vote::new_committed(3, 1), &meta_with_term(4), 3),
            Err(InvalidMessage::EntriesOutOfOrder)
        );
    }

    #[test]
    fn entries_must_be_consecutive() {
        for (before, entries, is_valid) in [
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
            assert_eq!(check_append(&append, 3).is_ok(), is_valid, "{before:?} {entries:?}");
        }
    }
}
