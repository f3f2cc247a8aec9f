//! Questions about successions, and about what a restore must not bring back.

use model_types::{KeyId, KeyName, Namespace, Operation, Version};

use super::state::{Forbidden, Succession, Tombstone};
use crate::keys::{self, Key, KeyState, Phase};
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
        tombstones.extend(tombstone(key.id, None, key.state, &key.life.phase));
        // With the key everything of it is destroyed.
        if key.state.destroyed_at().is_none() {
            for held in keys::view::versions(records, key.id, None, usize::MAX)? {
                let is_too_old = held.version < key.decrypt_from()
                    && held.state.word().allows(Operation::Disable);
                let state = if is_too_old { KeyState::Disabled } else { held.state };
                tombstones.extend(tombstone(key.id, Some(held.version), state, &held.phase));
            }
        }
        last = Some((key.namespace, key.name));
    }
    Ok((tombstones, last.filter(|_| found.len() == limit)))
}

/// Released programs read the list too, so a state that they do not know stands as a stricter one.
fn tombstone(
    key: KeyId,
    version: Option<Version>,
    state: KeyState,
    phase: &Phase,
) -> Option<Tombstone> {
    let final_phase =
        matches!(phase, Phase::Deactivated | Phase::Compromised(_)).then(|| phase.clone());
    let (forbidden, still_processes) = match state {
        KeyState::Enabled | KeyState::PreActive => return None,
        KeyState::PendingImport if final_phase.is_none() => return None,
        KeyState::Disabled | KeyState::PendingImport => (Forbidden::Disabled, false),
        KeyState::Suspended | KeyState::Deactivated | KeyState::Compromised => {
            (Forbidden::Disabled, true)
        }
        KeyState::DestructionScheduled { at } => (Forbidden::DestructionScheduled { at }, false),
        KeyState::Destroyed { .. } => (Forbidden::Destroyed, false),
    };
    Some(Tombstone { key, version, forbidden, final_phase, still_processes })
}
