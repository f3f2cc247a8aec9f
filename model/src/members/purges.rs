//! Records which members have purged destroyed key material from their files.
//!
//! One purge covers all earlier destructions, so the records grow with time and not with the number
//! of keys. They are never deleted, because a destruction certificate can be requested years later.

use model_types::{KeyId, Namespace, NodeId, Revision, State, Time};
use serde::{Deserialize, Serialize};

use super::change::RecordPurge;
use super::state::{Member, MembershipState};
use crate::machine::records::{range, read};
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, StateReadError};
use crate::{Deletion, Key, view};

/// A member's report of a purge, and when the cluster recorded it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Purge {
    pub report: RecordPurge,
    pub at: Time,
    pub revision: Revision,
}

/// What a member has confirmed about its copies of some destroyed key material.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum PurgeState {
    Unconfirmed,
    /// The member's replica is purged, but an older replica beside it may hold the material.
    HasOldData(Purge),
    Clean(Purge),
}

/// Returns the first purge that left `node` without the material deleted at `deleted`, or else how
/// far the node has come.
pub fn purge_state(
    records: &dyn Records,
    node: NodeId,
    deleted: Revision,
) -> Result<PurgeState, StateReadError> {
    if let Some(purge) = first_purge(records, node, false, deleted)? {
        return Ok(PurgeState::Clean(purge));
    }
    let purge = first_purge(records, node, true, deleted)?;
    Ok(purge.map_or(PurgeState::Unconfirmed, PurgeState::HasOldData))
}

/// Lists the present and removed members that may ever have stored a destroyed key.
pub fn key_purges(
    records: &dyn Records,
    key: &Key,
) -> Result<Vec<(Member, PurgeState)>, StateReadError> {
    let late_copy = read(records, &late_copy_record(key.id))?;
    // For a key from an early state format, only its last revision is known, which can be later
    // than its destruction. Limit it to the revision that purges cover, or no purge would ever
    // count.
    let deleted =
        late_copy.unwrap_or(destruction_revision(records, key)?.min(purge_target(records)?));
    let mut all = Vec::new();
    for member in view::members(records)? {
        let removed_at = read::<Time>(records, &removal_record(member.node))?;
        if removed_at.is_some_and(|at| at < key.created_at) {
            continue;
        }
        // A replica from before the member joined cannot hold a key that was created later.
        let state = match first_purge(records, member.node, true, deleted)? {
            Some(purge) if member.joined_at < key.created_at => PurgeState::Clean(purge),
            Some(_) | None => purge_state(records, member.node, deleted)?,
        };
        all.push((member, state));
    }
    Ok(all)
}

/// Returns the revision that destroyed a key, or a later one for a key without recorded transitions.
pub fn destruction_revision(records: &dyn Records, key: &Key) -> Result<Revision, StateReadError> {
    let transitions = view::transitions(records, key)?;
    let destruction = transitions.iter().rfind(|transition| {
        transition.version.is_none()
            && transition.state == State::Destroyed
            && transition.revision.0 > 0
    });
    Ok(destruction.map_or(key.revision, |transition| transition.revision))
}

/// Returns a member's newest purge.
pub fn last_purge(records: &dyn Records, node: NodeId) -> Result<Option<Purge>, StateReadError> {
    read(records, &last_purge_record(node))
}

/// Returns the revision up to which an operator has asked the members to purge at once.
pub fn requested_purge(records: &dyn Records) -> Result<Option<Revision>, StateReadError> {
    read(records, &[tables::PURGE_REQUEST])
}

/// Returns the revision that a purge must reach to cover all destructions so far. Formats 1 to 3
/// recorded no deletions, so any purge covers theirs.
fn purge_target(records: &dyn Records) -> Result<Revision, StateReadError> {
    Ok(view::last_deletion(records)?.map_or(Revision(1), |deletion| deletion.revision))
}

fn first_purge(
    records: &dyn Records,
    node: NodeId,
    has_old_data: bool,
    from: Revision,
) -> Result<Option<Purge>, StateReadError> {
    let after = from.0.saturating_sub(1).to_be_bytes();
    Ok(range(records, &purge_prefix(node, has_old_data), Some(&after), 1)?.pop())
}

impl ApplyContext<'_> {
    pub(super) fn request_purge(&mut self) -> Result<Receipt, ApplyError> {
        let target = purge_target(&self.draft)?;
        self.draft.put(vec![tables::PURGE_REQUEST], &target);
        Ok(Receipt::Done)
    }

    pub(super) fn record_purge(&mut self, report: &RecordPurge) -> Result<Receipt, ApplyError> {
        let RecordPurge { node, through, has_old_data } = *report;
        self.present_member(node)?;
        if through >= self.revision {
            return Err(Reject::Invalid("a purge cannot cover future log entries".into()).into());
        }
        if through.0 <= last_purge(&self.draft, node)?.map_or(0, |last| last.report.through.0) {
            return Err(Reject::AlreadyExists("the purge's record".into()).into());
        }
        let purge = Purge { report: report.clone(), at: self.now, revision: self.revision };
        let record = [&purge_prefix(node, has_old_data)[..], &through.0.to_be_bytes()].concat();
        self.draft.put(record, &purge);
        self.draft.put(last_purge_record(node), &purge);
        Ok(Receipt::Done)
    }

    pub(super) fn record_removal_time(&mut self, member: &Member) -> Result<(), ApplyError> {
        if member.standing == MembershipState::Removed && self.has_format_6()? {
            self.draft.put(removal_record(member.node), &self.now);
        }
        Ok(())
    }

    /// Notes that key material was deleted, which makes a purge due. From format 6 on, the cluster's
    /// internal keys do not count: every import and every expired access key destroys one.
    pub(crate) fn record_deletion(&mut self, key: KeyId) -> Result<(), ApplyError> {
        let mut at = self.now;
        if self.has_format_6()? {
            if self.load_key(key)?.namespace == Namespace::system() {
                return Ok(());
            }
            // A restore repeats destructions at their original times, in any order.
            at = view::last_deletion(&self.draft)?.map_or(at, |last| last.at.max(at));
        }
        self.draft.put(crate::at::deletion(), &Deletion { at, revision: self.revision });
        Ok(())
    }

    /// Lets the purges after a recovered key's next destruction count from that destruction.
    pub(crate) fn forget_late_copy(&mut self, key: KeyId) -> Result<(), ApplyError> {
        self.remove_if_stored(late_copy_record(key))
    }

    /// Notes that this log entry carries material that is already deleted. That happens when a KEK
    /// rotation rewraps a key while it is being destroyed.
    pub(crate) fn record_late_copy(&mut self, key: KeyId) -> Result<(), ApplyError> {
        if self.has_format_6()? {
            self.record_deletion(key)?;
            if self.load_key(key)?.state.destroyed_at().is_some() {
                self.draft.put(late_copy_record(key), &self.revision);
            }
        }
        Ok(())
    }
}

fn last_purge_record(node: NodeId) -> Vec<u8> {
    record_key(tables::PURGE, &[&node.0.to_be_bytes()])
}

fn purge_prefix(node: NodeId, has_old_data: bool) -> Vec<u8> {
    record_key(tables::PURGE, &[&node.0.to_be_bytes(), &[has_old_data.into()]])
}

fn late_copy_record(key: KeyId) -> Vec<u8> {
    record_key(tables::LATE_COPY, &[&key.0])
}

fn removal_record(node: NodeId) -> Vec<u8> {
    record_key(tables::REMOVAL_TIME, &[&node.0.to_be_bytes()])
}
