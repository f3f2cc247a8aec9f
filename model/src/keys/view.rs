//! Questions about keys, asked of one view.

use model_types::limits::{CHAIN_MAX, CHAIN_PART_BYTES, PUBLISHED_KEYS_MAX};
use model_types::{KeyId, Namespace, Revision, Time, Version};

use super::life::{LIFE_FORMAT, Staging, Sweep, Transition};
use super::place::{self as at, Due};
use super::remains::Deletion;
use super::settings::KeySettings;
use super::state::{Key, KeyState, KeyVersion};
use crate::machine::records::{parse, range, read};
use crate::machine::{Broken, Records, tables};

pub fn key(records: &impl Records, ns: &Namespace, name: &str) -> Result<Option<Key>, Broken> {
    read(records, &at::key(ns, name))
}

pub fn key_by_id(records: &impl Records, id: KeyId) -> Result<Option<Key>, Broken> {
    match read::<(Namespace, String)>(records, &at::key_name(id))? {
        Some((namespace, name)) => key(records, &namespace, &name),
        None => Ok(None),
    }
}

/// Keys of a namespace in the order of their names, from the one after `after`.
pub fn keys(
    records: &impl Records,
    ns: &Namespace,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<Key>, Broken> {
    let after = after.map(|name| at::key(ns, name));
    records
        .scan(&at::keys(ns), after.as_deref(), limit)?
        .iter()
        .map(|(record, bytes)| parse(record, bytes))
        .collect()
}

/// Keys of all namespaces in the order of their records, from the one after `after`.
pub fn all_keys(
    records: &impl Records,
    after: Option<&Key>,
    limit: usize,
) -> Result<Vec<Key>, Broken> {
    let after = after.map(|key| at::key(&key.namespace, &key.name));
    let found = records.scan(&at::all_keys(), after.as_deref(), limit)?;
    found.iter().map(|(record, bytes)| parse(record, bytes)).collect()
}

/// Keys in the order of their ids, from the one after `after`.
pub fn keys_by_id(
    records: &impl Records,
    after: Option<KeyId>,
    limit: usize,
) -> Result<Vec<Key>, Broken> {
    let after = after.map(at::key_name);
    let found = records.scan(&[tables::KEY_NAME], after.as_deref(), limit)?;
    let named = found.iter().map(|(record, bytes)| parse::<(Namespace, String)>(record, bytes));
    named
        .filter_map(|named| named.and_then(|(ns, name)| key(records, &ns, &name)).transpose())
        .collect()
}

/// How many keys there are, counted from the one after `after` on, `limit` at most; and the last of them.
pub fn count_keys(
    records: &impl Records,
    after: Option<KeyId>,
    limit: usize,
) -> Result<(usize, Option<KeyId>), Broken> {
    let after = after.map(at::key_name);
    let found = records.scan(&[tables::KEY_NAME], after.as_deref(), limit)?;
    let last = found.last().map(|(record, _)| at::parse_key_name(record)).transpose()?;
    Ok((found.len(), last))
}

pub fn version(
    records: &impl Records,
    id: KeyId,
    v: Version,
) -> Result<Option<KeyVersion>, Broken> {
    read(records, &at::version(id, v))
}

/// The latest version, if it was staged and has never been primary.
pub fn staged_version(records: &impl Records, key: &Key) -> Result<Option<KeyVersion>, Broken> {
    match read(records, &at::staged(key.id, key.latest()))? {
        Some(Staging::Waiting) => version(records, key.id, key.latest()),
        Some(Staging::Promoted { .. }) | None => Ok(None),
    }
}

/// Versions of a key in order, from the one after `after`.
pub fn versions(
    records: &impl Records,
    id: KeyId,
    after: Option<Version>,
    limit: usize,
) -> Result<Vec<KeyVersion>, Broken> {
    let after = after.map(|version| at::version(id, version));
    records
        .scan(&at::versions(id), after.as_deref(), limit)?
        .iter()
        .map(|(record, bytes)| parse(record, bytes))
        .collect()
}

/// The last changes of state, the oldest first. The creation has no record until another follows it.
pub fn transitions(records: &impl Records, key: &Key) -> Result<Vec<Transition>, Broken> {
    let created = |by| {
        let (state, at) = (key.state.word(), key.created_at);
        Transition { version: None, state, at, by, revision: Revision(0) }
    };
    let stored = read(records, &at::transitions(key.id))?;
    Ok(stored.unwrap_or_else(|| key.life.owner.clone().map(created).into_iter().collect()))
}

pub fn key_settings(records: &impl Records) -> Result<KeySettings, Broken> {
    Ok(read(records, &at::key_settings())?.unwrap_or_default())
}

/// The keys of a namespace's JWKS.
pub fn published(records: &impl Records, namespace: &Namespace) -> Result<Vec<Key>, Broken> {
    let ids = range(records, &at::all_published(namespace), None, PUBLISHED_KEYS_MAX)?;
    ids.into_iter().filter_map(|id| key_by_id(records, id).transpose()).collect()
}

/// Keys that a restore or a lost HSM left to their owners to rotate.
#[cfg(test)]
pub fn left_out(records: &impl Records, limit: usize) -> Result<Vec<Key>, Broken> {
    let found = records.scan(&[tables::LEFT_OUT], None, limit)?;
    let key = |record: &[u8]| key_by_id(records, at::parse_key_name(record)?);
    found.iter().filter_map(|(record, _)| key(record).transpose()).collect()
}

pub fn last_deletion(records: &impl Records) -> Result<Option<Deletion>, Broken> {
    read(records, &at::deletion())
}

/// The first version after `after` that has certificates, and those in DER.
pub fn next_chain(
    records: &impl Records,
    id: KeyId,
    after: Version,
) -> Result<Option<(Version, Vec<u8>)>, Broken> {
    let (all, behind) = (tables::key_of(tables::CHAIN, &[&id.0]), at::chain(id, after));
    let behind = [behind, vec![u8::MAX]].concat();
    let parts = records.scan(&all, Some(&behind), CHAIN_MAX / CHAIN_PART_BYTES)?;
    let Some((_, first)) = parts.first().and_then(|(record, _)| record.split_last()) else {
        return Ok(None);
    };
    let mut chain = Vec::new();
    for (record, part) in parts.iter().filter(|(record, _)| record.starts_with(first)) {
        chain.extend(parse::<Vec<u8>>(record, part)?);
    }
    Ok(Some((tables::version_of(first, 1)?.1, chain)))
}

/// An import key that is for this target, and neither used nor expired.
pub fn import_key(
    records: &impl Records,
    target: KeyId,
    id: KeyId,
    now: Time,
) -> Result<Option<Key>, Broken> {
    let found = key(records, &Namespace::system(), &Key::import_key_name(target, id))?;
    Ok(found.map(|key| key.at(now)).filter(|key| key.state == KeyState::Enabled))
}

/// Whether a tick at `now` would do something to keys, besides destroying.
pub fn has_dates_due(records: &impl Records, now: Time) -> Result<bool, Broken> {
    for kind in [Due::Date, Due::Retire, Due::Material] {
        if !due(records, kind, now, 1)?.is_empty() {
            return Ok(true);
        }
    }
    let knows_life = crate::view::cluster(records)?.is_some_and(|it| it.format >= LIFE_FORMAT);
    Ok(knows_life && read(records, &at::sweep())? != Some(Sweep::Done))
}

/// Keys whose rotation is due at `now`.
pub fn rotations_due(
    records: &impl Records,
    now: Time,
    limit: usize,
) -> Result<Vec<KeyId>, Broken> {
    Ok(due(records, Due::Rotate, now, limit)?.into_iter().map(|(_, id, _)| id).collect())
}

/// What a tick at `now` would destroy: whole keys, and versions of others.
pub fn destructions_due(
    records: &impl Records,
    now: Time,
    limit: usize,
) -> Result<Vec<(KeyId, Option<Version>)>, Broken> {
    let keys = due(records, Due::DestroyKey, now, limit)?.into_iter().map(|(_, id, _)| (id, None));
    let versions = due(records, Due::DestroyVersion, now, limit)?;
    let versions = versions.into_iter().map(|(_, id, version)| (id, Some(version)));
    Ok(keys.chain(versions).take(limit).collect())
}

pub(super) fn due(
    records: &impl Records,
    kind: Due,
    now: Time,
    limit: usize,
) -> Result<Vec<(Time, KeyId, Version)>, Broken> {
    let found = records.scan(&at::all_due(kind), None, limit)?;
    found
        .iter()
        .map(|(record, _)| at::parse_due(record))
        .take_while(|due| due.as_ref().map_or(true, |(at, ..)| *at <= now))
        .collect()
}
