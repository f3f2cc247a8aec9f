//! Questions about successions, and about what a restore must not bring back.

use terms::{KeyName, Namespace};

use super::state::{Forbidden, Succession, Tombstone};
use crate::keys::{self, Key, KeyState};
use crate::machine::records::{parse, table};
use crate::machine::{Broken, Records, tables};

/// The clusters that this one follows, the oldest first.
pub fn successions(records: &impl Records) -> Result<Vec<Succession>, Broken> {
    table(records, tables::SUCCESSION)
}

/// Where a key stands among those of all namespaces.
pub type KeyPlace = (Namespace, KeyName);

/// What is forbidden among some keys of any namespace, from the one after `after`: destroyed, about to
/// be, or disabled. The second value says where the next ones begin.
pub fn tombstones(
    records: &impl Records,
    after: Option<(&Namespace, &str)>,
    limit: usize,
) -> Result<(Vec<Tombstone>, Option<KeyPlace>), Broken> {
    let after = after.map(|(namespace, name)| keys::place::key(namespace, name));
    let found = records.scan(&keys::place::all_keys(), after.as_deref(), limit)?;
    let (mut tombstones, mut last) = (Vec::new(), None);
    for (record, bytes) in &found {
        let key: Key = parse(record, bytes)?;
        let forbidden = forbidden_by(key.state);
        let whole = forbidden.map(|forbidden| Tombstone { key: key.id, version: None, forbidden });
        tombstones.extend(whole);
        // With the key everything of it is destroyed.
        if forbidden != Some(Forbidden::Destroyed) {
            for version in keys::view::versions(records, key.id, None, usize::MAX)? {
                let too_old = (version.version < key.decrypt_from()).then_some(Forbidden::Disabled);
                let Some(forbidden) = forbidden_by(version.state).or(too_old) else { continue };
                let version = Some(version.version);
                tombstones.push(Tombstone { key: key.id, version, forbidden });
            }
        }
        last = Some((key.namespace, key.name));
    }
    Ok((tombstones, last.filter(|_| found.len() == limit)))
}

/// Released programs read the list too, so a state that they do not know stands as a stricter one.
fn forbidden_by(state: KeyState) -> Option<Forbidden> {
    match state {
        KeyState::Enabled | KeyState::PendingImport | KeyState::PreActive => None,
        KeyState::Disabled
        | KeyState::Suspended
        | KeyState::Deactivated
        | KeyState::Compromised => Some(Forbidden::Disabled),
        KeyState::DestructionScheduled { at } => Some(Forbidden::DestructionScheduled { at }),
        KeyState::Destroyed { .. } => Some(Forbidden::Destroyed),
    }
}
