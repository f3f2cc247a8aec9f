//! The waiting period between the end of a key's use and its erasure, and the calls that fail in it.

use std::collections::BTreeSet;

use model_types::{KeyId, Namespace, Span, Time, Version};

use super::record_keys::{self as at, ScheduledAction, WHOLE_KEY};
use super::{Key, view};
use crate::machine::records::{parse, read};
use crate::machine::tables::{self, parse_version_at, record_key};
use crate::machine::{ApplyContext, ApplyError, Records, Reject, StateReadError};
use crate::view::has_format_8;
use crate::{Edit, Settings};

const DEFAULT_PERIOD: Span = Span::from_hours(30 * 24);
const PERIOD_MAX: Span = Span::from_hours(365 * 24);
/// How often the time of a failed call is updated.
const BLOCKED_USE_PRECISION: Span = Span(60_000);

/// Returns the waiting period of a destruction that names none.
pub fn destruction_after(records: &dyn Records) -> Result<Span, StateReadError> {
    let min = crate::view::settings(records)?.min_destruction_after;
    Ok(match read::<Span>(records, &[tables::DESTRUCTION_AFTER])? {
        Some(chosen) => chosen.max(min),
        // The operators have signed for a shorter minimum, because they need prompt erasure.
        None if min < Settings::default().min_destruction_after || !has_format_8(records)? => min,
        None => DEFAULT_PERIOD.max(min),
    })
}

/// Returns the time between a key's expiry and its erasure.
pub fn expiry_waiting_period(records: &dyn Records, key: &Key) -> Result<Span, StateReadError> {
    let waits = key.namespace != Namespace::SYSTEM && has_format_8(records)?;
    if waits { destruction_after(records) } else { Ok(Span(0)) }
}

/// Like [`Key::as_of`], but an expired key also has the time of its erasure.
pub fn key_as_of(records: &dyn Records, key: Key, now: Time) -> Result<Key, StateReadError> {
    let has_expired = key.lifecycle.expires_at.is_some_and(|date| date <= now);
    let period = if has_expired { expiry_waiting_period(records, &key)? } else { Span(0) };
    Ok(key.apply_dates(now, period))
}

/// Returns a page of the keys that are activated, deactivated or expire by `until`, and the cursor
/// of the next page.
pub fn keys_with_dates(
    records: &dyn Records,
    until: Time,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<(Vec<Key>, Option<Vec<u8>>), StateReadError> {
    let mut keys = Vec::new();
    let mut page = records.scan(&at::all_due(ScheduledAction::Date), after, limit)?;
    for (record, _) in &page {
        let (due, id, _) = at::parse_due(record)?;
        if due > until {
            return Ok((keys, None));
        }
        keys.extend(view::key_by_id(records, id)?);
    }
    let is_full = page.len() == limit;
    Ok((keys, page.pop().filter(|_| is_full).map(|(record, _)| record)))
}

/// The last call that failed because a key or version waits for its destruction.
#[derive(Clone, Debug)]
pub struct BlockedUse {
    pub key: Key,
    /// `None` if the whole key will be destroyed.
    pub version: Option<Version>,
    pub at: Time,
    pub destroy_at: Time,
}

/// Returns the waiting keys and versions on which a call has failed since `since`.
pub fn blocked_uses(records: &dyn Records, since: Time) -> Result<Vec<BlockedUse>, StateReadError> {
    let mut all = Vec::new();
    for (record, bytes) in records.scan(&[tables::BLOCKED_USE], None, usize::MAX)? {
        let (id, version) = parse_version_at(&record, 1)?;
        let at = parse(&record, &bytes)?;
        if at >= since
            && let Some(key) = view::key_by_id(records, id)?
            && let Some(destroy_at) = destroy_at(records, &key, version)?
        {
            let version = (version != WHOLE_KEY).then_some(version);
            all.push(BlockedUse { key, version, at, destroy_at });
        }
    }
    Ok(all)
}

fn destroy_at(
    records: &dyn Records,
    key: &Key,
    version: Version,
) -> Result<Option<Time>, StateReadError> {
    if version == WHOLE_KEY {
        return Ok(key.state.destroy_at());
    }
    Ok(view::version(records, key.id, version)?.and_then(|stored| stored.state.destroy_at()))
}

fn blocked_use_record(key: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::BLOCKED_USE, &[&key.0, &version.0.to_be_bytes()])
}

impl ApplyContext<'_> {
    pub(crate) fn set_destruction_after(&mut self, edit: Edit<Span>) -> Result<(), ApplyError> {
        let min = crate::view::settings(&self.draft)?.min_destruction_after;
        match edit {
            Edit::Keep => {}
            Edit::Clear => self.remove_if_stored(vec![tables::DESTRUCTION_AFTER])?,
            Edit::Set(period) if (min..=PERIOD_MAX).contains(&period) => {
                self.draft.put(vec![tables::DESTRUCTION_AFTER], &period);
            }
            Edit::Set(_) => {
                let message = format!(
                    "`destruction_after` must be from {}s (`min_destruction_after`) to {}s",
                    min.0 / 1000,
                    PERIOD_MAX.0 / 1000
                );
                return Err(Reject::Invalid(message).into());
            }
        }
        Ok(())
    }

    /// Notes the time for those of the keys and versions that wait for their destruction.
    pub(crate) fn note_blocked_uses(
        &mut self,
        unused: BTreeSet<(KeyId, Version)>,
    ) -> Result<(), ApplyError> {
        for (id, version) in unused {
            let record = blocked_use_record(id, version);
            if let Some(key) = view::key_by_id(&self.draft, id)?
                && destroy_at(&self.draft, &key, version)?.is_some()
                && self.has_format_8()?
                && read::<Time>(&self.draft, &record)?
                    .is_none_or(|last| last.plus(BLOCKED_USE_PRECISION) <= self.now)
            {
                self.draft.put(record, &self.now);
            }
        }
        Ok(())
    }

    /// Forgets the failed calls on a key or version whose destruction is cancelled or done.
    pub(crate) fn forget_blocked_use(
        &mut self,
        key: KeyId,
        version: Version,
    ) -> Result<(), ApplyError> {
        self.remove_if_stored(blocked_use_record(key, version))
    }
}
