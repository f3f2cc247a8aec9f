//! The effects of a change to a key. They follow from the key's records before and after a trial
//! of the change, so a new kind of change needs no code here to fall under the guards.

use model_types::{Effect, KeyName, Revision, Scope, Time};

use super::ChangeEffects;
use super::recent_use::KeyTransition;
use crate::machine::records::parse;
use crate::machine::{ApplyContext, ApplyError};
use crate::{
    Changes, Key, KeyAttributes, KeyChange, KeyPatch, KeyState, KeyVersion, Phase, Principal,
    ReadSetEntry, Records, Restrictions, Retirement, StateReadError, at, view,
};

pub(super) fn effects(
    records: &dyn Records,
    change: &KeyChange,
    by: &Principal,
    now: Time,
) -> Result<ChangeEffects, StateReadError> {
    let (namespace, name, _) = change.affected_key();
    let stored = view::key(records, namespace, name)?;
    let mut result =
        ChangeEffects { basis: stored.as_ref().map(ReadSetEntry::for_key), ..Default::default() };
    let mut effects = requested_effects(change);
    // Choosing the present primary version cancels a rotation that waits for a backup.
    if let (KeyChange::SetPrimary(_), Some(key)) = (change, &stored)
        && view::key_awaits_backup(records, key.id)?
    {
        effects.push(Effect::Rotate);
    }
    let changes = match try_change(records, change, by, now) {
        Ok(changes) => changes,
        Err(ApplyError::Rejected(reject)) => {
            result.rejection = Some(reject);
            Changes::default()
        }
        Err(ApplyError::Unreadable(error)) => return Err(error),
    };
    let mut after = written::<Key>(&changes, &at::key(namespace, name))?;
    // A key that gets its former name back is stored under that name.
    if let (None, Some(former)) = (&after, stored.as_ref().and_then(Key::former_name)) {
        after = written(&changes, &at::key(namespace, former))?;
    }
    if let Some(after) = after {
        result.expires_at = after.lifecycle.expires_at;
        // A new key may have taken the name of the stored one.
        if let Some(before) = stored.filter(|stored| stored.id == after.id) {
            let before = view::key_as_of(records, before, now)?;
            effects.extend(key_effects(&before, &after));
            let versions = affected_versions(records, &changes, &before, &after)?;
            for (old, new) in &versions {
                effects.extend(version_effects((&before, old.as_ref()), (&after, new)));
            }
            effects.extend(attribute_effects(records, &changes, &before)?);
            let transition = KeyTransition { before: &before, after: &after, versions: &versions };
            result.recent_use = transition.recent_use(records, now)?;
            result.certificates_valid_until =
                transition.certificates_valid_until(records)?.filter(|until| *until > now);
        } else {
            if !is_own_backup(change) {
                effects = key_effects(&without_schedule(&after), &after);
                effects.extend(after.rotation.map(|_| Effect::ScheduleRotation));
            }
            result.new_key = Some(after);
        }
    }
    let scope = |name: &KeyName| Scope::Key(namespace.clone(), name.clone());
    result.effects.extend(effects.into_iter().map(|effect| (scope(name), effect)));
    result.effects.extend(effect_on_other_key(change).map(|(name, effect)| (scope(name), effect)));
    Ok(result)
}

/// Returns the records that the change would write.
fn try_change(
    records: &dyn Records,
    change: &KeyChange,
    by: &Principal,
    now: Time,
) -> Result<Changes, ApplyError> {
    let mut context = ApplyContext::new(records, Revision(u64::MAX), now);
    context.by = by.clone();
    context.change_keys(change)?;
    Ok(context.draft.into_changes())
}

/// Whether the change restores a backup that this cluster made. The guards have already seen that
/// key's expiry and rotation period, whereas a caller can put any dates into a foreign backup.
#[expect(clippy::wildcard_enum_match_arm, reason = "other changes restore nothing")]
fn is_own_backup(change: &KeyChange) -> bool {
    match change {
        KeyChange::RestoreKey(restore) => restore.is_of_lineage,
        KeyChange::RestoreKeyWith(with) => with.restore.is_of_lineage,
        _ => false,
    }
}

fn written<T: serde::de::DeserializeOwned>(
    changes: &Changes,
    record: &[u8],
) -> Result<Option<T>, StateReadError> {
    changes.get(record).and_then(Option::as_ref).map(|bytes| parse(record, bytes)).transpose()
}

/// A new key as it would be without the transitions that its creator scheduled.
fn without_schedule(key: &Key) -> Key {
    let mut key = key.clone();
    key.lifecycle.expires_at = None;
    key.lifecycle.deactivate_at = None;
    key.lifecycle.retirement = Retirement::default();
    key
}

/// The effects that follow from the request's fields, even if a field keeps its value. An AWS key
/// policy can deny each of them.
#[expect(clippy::wildcard_enum_match_arm, reason = "the records show the effects of other changes")]
fn requested_effects(change: &KeyChange) -> Vec<Effect> {
    match change {
        KeyChange::UpdateKey(update) => patch_effects(&update.patch),
        KeyChange::AmendKey(update) => patch_effects(&update.patch),
        KeyChange::PutTransitKey(update) => patch_effects(&update.patch),
        KeyChange::SetTags(tags) => {
            select(&[(!tags.set.is_empty(), Effect::Tag), (!tags.remove.is_empty(), Effect::Untag)])
        }
        KeyChange::RecoverKey(recovery) => select(&[
            (true, Effect::CancelDestruction),
            (!recovery.saved.tags.is_empty(), Effect::Tag),
            (!recovery.saved.aliases.is_empty(), Effect::CreateAlias),
        ]),
        KeyChange::PutAlias(alias) if alias.previous.is_some() => vec![Effect::MoveAlias],
        KeyChange::PutAlias(_) => vec![Effect::CreateAlias],
        KeyChange::DeleteAlias(_) => vec![Effect::DeleteAlias],
        _ => Vec::new(),
    }
}

fn patch_effects(patch: &KeyPatch) -> Vec<Effect> {
    select(&[
        (patch.description.is_some(), Effect::SetDescription),
        (patch.labels.values().any(Option::is_some), Effect::Tag),
        (patch.clear_labels || patch.labels.values().any(Option::is_none), Effect::Untag),
        (matches!(patch.rotation_period, Some(Some(_))), Effect::ScheduleRotation),
        (patch.rotation_period == Some(None), Effect::StopRotation),
    ])
}

/// The effect on a key that loses its alias or its names to the changed key.
#[expect(clippy::wildcard_enum_match_arm, reason = "other changes affect one key")]
fn effect_on_other_key(change: &KeyChange) -> Option<(&KeyName, Effect)> {
    match change {
        KeyChange::PutAlias(alias) => Some((alias.previous.as_ref()?, Effect::MoveAlias)),
        KeyChange::CreateObject(new) => Some((new.object.replaces.as_ref()?, Effect::Rotate)),
        _ => None,
    }
}

fn key_effects(before: &Key, after: &Key) -> Vec<Effect> {
    let old = &before.lifecycle;
    let new = &after.lifecycle;
    let expiry = |key: &Key| key.lifecycle.expires_at.filter(|_| !key.deletion_protection);
    let rotates = after.latest() != before.latest() || after.primary != before.primary;
    let next_rotation = |key: &Key| key.rotation.map(|rotation| rotation.next_at);
    let mut effects = state_effects((before.state, &old.phase), (after.state, &new.phase));
    effects.extend(deletion_effects(expiry(before), expiry(after)));
    effects.extend(select(&[
        (new.expires_at.is_some() && new.expires_at != old.expires_at, Effect::SetExpiry),
        // A protected key is disabled when it expires.
        (after.deletion_protection && is_lower(new.expires_at, old.expires_at), Effect::Disable),
        (is_lower(new.activate_at, old.activate_at), Effect::Activate),
        (is_lower(new.deactivate_at, old.deactivate_at), Effect::Deactivate),
        (is_lower(new.retirement.after, old.retirement.after), Effect::Disable),
        (after.decrypt_from() > before.decrypt_from(), Effect::Disable),
        (after.decrypt_from() < before.decrypt_from(), Effect::Enable),
        (is_lower(new.limits.uses, old.limits.uses), Effect::Disable),
        (is_lower(new.limits.bytes, old.limits.bytes), Effect::Disable),
        (rotates, Effect::Rotate),
        (
            !rotates && is_lower(next_rotation(after), next_rotation(before)),
            Effect::ScheduleRotation,
        ),
        // Until the key gets a policy, nobody can use it.
        (new.rules.is_policy_only && !old.rules.is_policy_only, Effect::Disable),
        (new.rules.is_policy_only != old.rules.is_policy_only, Effect::WidenAccess),
        (before.deletion_protection && !after.deletion_protection, Effect::RemoveSafeguard),
        (after.is_name_released() && !before.is_name_released(), Effect::RemoveSafeguard),
        (new.destruction_unused_for < old.destruction_unused_for, Effect::RemoveSafeguard),
        (is_lower(old.limits.uses, new.limits.uses), Effect::RemoveSafeguard),
        (is_lower(old.limits.bytes, new.limits.bytes), Effect::RemoveSafeguard),
        (new.transit.allows_backup && !old.transit.allows_backup, Effect::RemoveSafeguard),
    ]));
    effects
}

/// Returns the versions of an existing key that a change affects, before and after it.
fn affected_versions(
    records: &dyn Records,
    changes: &Changes,
    before: &Key,
    after: &Key,
) -> Result<Vec<(Option<KeyVersion>, KeyVersion)>, StateReadError> {
    let mut versions = Vec::new();
    // Deletion protection decides whether the material of each version expires.
    if before.deletion_protection != after.deletion_protection {
        let all = view::versions(records, before.id, None, usize::MAX)?;
        versions.extend(all.into_iter().map(|version| (Some(version.clone()), version)));
    }
    let prefix = at::versions(before.id);
    for record in changes.keys().filter(|record| record.starts_with(&prefix)) {
        if let Some(new) = written::<KeyVersion>(changes, record)? {
            versions.push((view::version(records, before.id, new.version)?, new));
        }
    }
    Ok(versions)
}

/// The effects on the attributes of an existing key.
fn attribute_effects(
    records: &dyn Records,
    changes: &Changes,
    before: &Key,
) -> Result<Vec<Effect>, StateReadError> {
    let mut effects = Vec::new();
    if let Some(new) = written::<KeyAttributes>(changes, &at::key_attributes(before.id))?
        && let Some((old, new)) = view::key_attributes(records, before.id)?.kmip.zip(new.kmip)
    {
        effects.extend(restriction_effects(old.restrictions, new.restrictions));
    }
    Ok(effects)
}

fn version_effects(
    (old_key, old): (&Key, Option<&KeyVersion>),
    (new_key, new): (&Key, &KeyVersion),
) -> Vec<Effect> {
    let old_expiry = old.and_then(KeyVersion::material_expires_at);
    let new_expiry = new.material_expires_at();
    let mut effects =
        old.map_or_default(|old| state_effects((old.state, &old.phase), (new.state, &new.phase)));
    if new.wrapped.is_some() {
        effects.extend(deletion_effects(
            old_expiry.filter(|_| !old_key.deletion_protection),
            new_expiry.filter(|_| !new_key.deletion_protection),
        ));
    } else if old.is_some_and(|old| old.wrapped.is_some()) {
        effects.push(Effect::Destroy);
    }
    effects
        .extend(select(&[(new_expiry.is_some() && new_expiry != old_expiry, Effect::SetExpiry)]));
    effects
}

/// The effects of a transition of a key or of one version.
fn state_effects(
    (old, old_phase): (KeyState, &Phase),
    (new, new_phase): (KeyState, &Phase),
) -> Vec<Effect> {
    let is_paused = |state| matches!(state, KeyState::Disabled | KeyState::Suspended);
    let is_ending = |state: KeyState| state.destroy_at().or(state.destroyed_at()).is_some();
    let enters = |state| new == state && old != state && !is_ending(old);
    let mut effects = deletion_effects(old.destroy_at(), new.destroy_at().or(new.destroyed_at()));
    effects.retain(|_| old.destroyed_at().is_none());
    effects.extend(select(&[
        (enters(KeyState::Disabled), Effect::Disable),
        (enters(KeyState::Suspended), Effect::Suspend),
    ]));
    if new_phase != old_phase {
        effects.extend(match new_phase {
            Phase::PreActive => None,
            Phase::Active => Some(Effect::Activate),
            Phase::Deactivated => Some(Effect::Deactivate),
            Phase::Compromised(_) => Some(Effect::Compromise),
        });
    } else if is_paused(old) && !is_paused(new) && !is_ending(new) {
        effects.push(Effect::Enable);
    }
    effects
}

/// The effect of moving the time at which material is deleted. `None` is never.
fn deletion_effects(old: Option<Time>, new: Option<Time>) -> Vec<Effect> {
    select(&[
        (is_lower(new, old), Effect::Destroy),
        (is_lower(old, new), Effect::CancelDestruction),
    ])
}

fn restriction_effects(old: Restrictions, new: Restrictions) -> Vec<Effect> {
    select(&[
        (is_lower(new.protect_until, old.protect_until), Effect::Deactivate),
        (new.process_from > old.process_from, Effect::Disable),
        (is_lower(old.protect_until, new.protect_until), Effect::RemoveSafeguard),
        (new.process_from < old.process_from, Effect::Enable),
    ])
}

/// Compares two deadlines or limits, where `None` means that there is none.
pub(super) fn is_lower<T: Ord>(one: Option<T>, other: Option<T>) -> bool {
    one.is_some_and(|one| other.is_none_or(|other| one < other))
}

fn select(candidates: &[(bool, Effect)]) -> Vec<Effect> {
    candidates.iter().filter(|(applies, _)| *applies).map(|(_, effect)| *effect).collect()
}
