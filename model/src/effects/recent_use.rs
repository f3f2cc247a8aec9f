//! Finds out whether a change would destroy material that may still be needed, which takes `force`.
//!
//! Like the other effects, this follows from the key's records, and so covers every route.

use model_types::{Purpose, Span, Time};

use super::keys::is_lower;
use crate::{Key, KeyState, KeyVersion, Records, StateReadError, view};

/// A key before and after a change.
pub(super) struct KeyTransition<'a> {
    pub(super) before: &'a Key,
    pub(super) after: &'a Key,
    /// The versions that the change can affect, before and after it.
    pub(super) versions: &'a [(Option<KeyVersion>, KeyVersion)],
}

/// Returns for how long a key's material must be unused before it is destroyed.
pub(super) fn required_period(
    records: &dyn Records,
    key: &Key,
) -> Result<Option<Span>, StateReadError> {
    Ok(key
        .lifecycle
        .destruction_unused_for
        .max(view::key_settings(records)?.destruction_unused_for))
}

impl KeyTransition<'_> {
    /// For a CA's key, returns the last expiry of the versions whose destruction is being scheduled.
    /// No certificate is valid for longer than that of its issuer.
    pub(super) fn certificates_valid_until(
        &self,
        records: &dyn Records,
    ) -> Result<Option<Time>, StateReadError> {
        let Self { before, after, versions } = *self;
        let is_ending = |version| {
            is_lower(end(after.state), end(before.state))
                || versions.iter().any(|(old, new)| {
                    let old_end = old.as_ref().and_then(|old| end(old.state));
                    new.version == version && is_lower(end(new.state), old_end)
                })
        };
        let issuing = view::issuing_keys(records, &before.id.0)?;
        Ok(issuing
            .iter()
            .filter(|key| is_ending(key.version))
            .filter_map(|key| key.not_after)
            .max())
    }

    /// Returns the last use of material whose destruction would begin too soon after that use. A
    /// scheduled destruction begins `now`, and an expiry at its time.
    pub(super) fn recent_use(
        &self,
        records: &dyn Records,
        now: Time,
    ) -> Result<Option<Time>, StateReadError> {
        let Self { before, after, versions } = *self;
        // Lowering the period is an effect of its own, which other guards can cover.
        let period = required_period(records, before)?.min(required_period(records, after)?);
        let Some(period) = period else { return Ok(None) };
        let too_soon = |last: Option<Time>, start| last.filter(|last| start < last.plus(period));

        let expiry = |key: &Key| key.lifecycle.expires_at.filter(|_| !key.deletion_protection);
        let start = if is_lower(end(after.state), end(before.state)) {
            Some(now)
        } else {
            expiry(after).filter(|_| is_lower(expiry(after), expiry(before)))
        };
        let uncounted = uncounted_until(records, before, now)?;
        let mut recent = match start {
            Some(start) => {
                too_soon(view::key_usage(records, before.id)?.last.max(uncounted), start)
            }
            None => None,
        };
        for (old, new) in versions {
            let Some(old) = old.as_ref().filter(|old| old.wrapped.is_some()) else { continue };
            let old_expiry = old.material_expires_at().filter(|_| !before.deletion_protection);
            let new_expiry = new.material_expires_at().filter(|_| !after.deletion_protection);
            let start = if new.wrapped.is_none() || is_lower(end(new.state), end(old.state)) {
                Some(now)
            } else {
                new_expiry.filter(|_| is_lower(new_expiry, old_expiry))
            };
            if let Some(start) = start {
                let last = view::usage(records, before.id, new.version)?.last.max(uncounted);
                recent = recent.max(too_soon(last, start));
            }
        }
        Ok(recent)
    }
}

/// Returns the latest time at which the key may have been used without a count. A restore or recovery
/// loses the newest counts. Until state format 7, a CA's signatures for ACME accounts and
/// intermediates were not counted.
fn uncounted_until(
    records: &dyn Records,
    key: &Key,
    now: Time,
) -> Result<Option<Time>, StateReadError> {
    let restored_at = view::successions(records)?.iter().map(|succession| succession.at).max();
    let counted_from = if key.purpose == Purpose::CertificateAuthority {
        Some(view::ca_history_start(records)?.unwrap_or(now))
    } else {
        None
    };
    Ok(restored_at.max(counted_from).filter(|until| key.created_at < *until || *until == now))
}

fn end(state: KeyState) -> Option<Time> {
    state.destroy_at().or(state.destroyed_at())
}
