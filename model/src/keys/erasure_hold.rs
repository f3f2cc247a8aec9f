//! Delays the erasure of key material after a restore or recovery.
//!
//! The old cluster may have cancelled a destruction or an expiry after the state that the new one
//! inherits. Such keys still become unusable on time, but their material stays until officers have
//! had [`ERASURE_HOLD`] to cancel again. Destructions that are scheduled in the new cluster are not
//! delayed.

use model_types::{Namespace, Revision, Span, State, Time, Version};
use serde::{Deserialize, Serialize};

use super::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use super::{Key, KeyState, view};
use crate::machine::records::read;
use crate::machine::{Principal, Records, StateReadError, tables};

/// How long a restored or recovered cluster serves before it erases inherited key material.
pub const ERASURE_HOLD: Span = Span::from_hours(7 * 24);

/// The record of a hold. It is deleted when the hold ends.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct ErasureHold {
    /// The time of the restore or recovery.
    pub since: Time,
    /// The revision of the restore or recovery.
    pub revision: Revision,
    pub until: Time,
    pub phase: HoldPhase,
}

/// The progress of a hold. Variant indexes are stored, so add new variants at the end.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum HoldPhase {
    /// The cluster has not served yet, so the hold provisionally counts from the restore.
    NotStarted,
    /// The cluster serves, and is moving the inherited destructions to the end of the hold.
    Postponing,
    Running,
}

/// An inherited destruction or expiry that will erase key material unless it is cancelled.
#[derive(Clone, Debug)]
pub struct PendingErasure {
    pub key: Key,
    /// `None` if the whole key will be erased.
    pub version: Option<Version>,
    pub cause: ErasureCause,
    pub at: Time,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum ErasureCause {
    Destruction,
    KeyExpiry,
    MaterialExpiry,
}

impl ErasureHold {
    /// Whether the hold protects material of `key` that was created at `created_at`. The cluster's
    /// internal keys protect no data, and expire on time.
    pub(super) fn covers(&self, key: &Key, created_at: Time) -> bool {
        key.namespace != Namespace::SYSTEM && created_at <= self.since
    }
}

pub(super) fn hold_record() -> Vec<u8> {
    vec![tables::ERASURE_HOLD]
}

pub fn erasure_hold(records: &dyn Records) -> Result<Option<ErasureHold>, StateReadError> {
    read(records, &hold_record())
}

/// Lists the inherited destructions and expiries while a hold lasts, those of whole keys first. It
/// examines the first `limit` entries of each queue.
pub fn pending_erasures(
    records: &dyn Records,
    limit: usize,
) -> Result<Vec<PendingErasure>, StateReadError> {
    let Some(hold) = erasure_hold(records)? else { return Ok(Vec::new()) };
    let mut all = Vec::new();
    for (queue, cause) in [
        (ScheduledAction::DestroyKey, ErasureCause::Destruction),
        (ScheduledAction::DestroyVersion, ErasureCause::Destruction),
        (ScheduledAction::Date, ErasureCause::KeyExpiry),
        (ScheduledAction::Material, ErasureCause::MaterialExpiry),
    ] {
        for (record, _) in records.scan(&at::all_due(queue), None, limit)? {
            let (due, id, version) = at::parse_due(&record)?;
            let Some(key) = view::key_by_id(records, id)? else { continue };
            let version = (version != WHOLE_KEY).then_some(version);
            let at = match cause {
                ErasureCause::Destruction if is_rescheduled(records, &hold, &key, version)? => None,
                ErasureCause::Destruction => Some(due),
                // With deletion protection, an expiry only disables.
                _ if key.deletion_protection => None,
                ErasureCause::KeyExpiry => {
                    let period = crate::view::expiry_waiting_period(records, &key)?;
                    key.lifecycle.expires_at.map(|date| date.plus(period))
                }
                ErasureCause::MaterialExpiry => Some(due),
            };
            if let Some(at) = at
                && hold.covers(&key, created_at(records, &key, version)?)
            {
                all.push(PendingErasure { key, version, cause, at: at.max(hold.until) });
            }
        }
    }
    // A version cannot be changed until the destruction of its key is cancelled.
    all.sort_by_key(|pending| (pending.version.is_some(), pending.at));
    Ok(all)
}

fn created_at(
    records: &dyn Records,
    key: &Key,
    version: Option<Version>,
) -> Result<Time, StateReadError> {
    let stored = version.map(|version| view::version(records, key.id, version)).transpose()?;
    Ok(stored.flatten().map_or(key.created_at, |stored| stored.created_at))
}

/// Whether a caller has scheduled this destruction since the hold began.
fn is_rescheduled(
    records: &dyn Records,
    hold: &ErasureHold,
    key: &Key,
    version: Option<Version>,
) -> Result<bool, StateReadError> {
    Ok(view::transitions(records, key)?.iter().any(|transition| {
        transition.version == version
            && transition.state == State::DestructionScheduled
            && transition.revision > hold.revision
            && transition.by != Principal::Cluster
    }))
}

impl KeyState {
    /// Postpones a destruction that is scheduled before `earliest` to that time. Returns any other
    /// state unchanged.
    pub(super) fn destroyed_no_earlier_than(self, earliest: Time) -> Self {
        self.destroy_at().map_or(self, |at| Self::DestructionScheduled { at: at.max(earliest) })
    }
}
