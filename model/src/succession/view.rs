//! Read-only queries for past restores and for the keys that a restore must not revive.

use model_types::{KeyId, KeyName, Namespace, Operation, Version};

use super::state::{Succession, Tombstone, TombstoneState};
use crate::keys::{self, Key, KeyState, Phase};
use crate::machine::records::{parse, table};
use crate::machine::{Records, StateReadError, tables};

/// Returns the restores and recoveries that led to this cluster, oldest first.
pub fn successions(records: &dyn Records) -> Result<Vec<Succession>, StateReadError> {
    table(records, tables::SUCCESSION)
}

/// A pagination cursor over the keys of all namespaces.
pub type KeyScanCursor = (Namespace, KeyName);

/// Scans a page of keys and returns a tombstone for each key or key version that is disabled,
/// destroyed or scheduled for destruction. A tombstone is a record that keeps a restore from
/// undoing that change. Also returns the cursor of the next page.
pub fn tombstones(
    records: &dyn Records,
    after: Option<(&Namespace, &str)>,
    limit: usize,
) -> Result<(Vec<Tombstone>, Option<KeyScanCursor>), StateReadError> {
    let after = after.map(|(namespace, name)| keys::record_keys::key(namespace, name));
    let page = records.scan(&keys::record_keys::all_keys(), after.as_deref(), limit)?;
    let mut tombstones = Vec::new();
    let mut last = None;
    for (record, bytes) in &page {
        let key: Key = parse(record, bytes)?;
        tombstones.extend(tombstone(key.id, None, key.state, &key.lifecycle.phase));
        // List a key's individual versions only if the key is not destroyed. Destroying a key
        // implies that all its versions are destroyed.
        if key.state.destroyed_at().is_none() {
            for stored in keys::view::versions(records, key.id, None, usize::MAX)? {
                let is_too_old = stored.version < key.decrypt_from()
                    && stored.state.kind().allows(Operation::Disable);
                let state = if is_too_old { KeyState::Disabled } else { stored.state };
                tombstones.extend(tombstone(key.id, Some(stored.version), state, &stored.phase));
            }
        }
        last = Some((key.namespace, key.name));
    }
    Ok((tombstones, last.filter(|_| page.len() == limit)))
}

/// Builds a tombstone, which keeps a key or key version unusable after an older backup is restored.
/// Older releases read tombstones too, so a lifecycle state that they do not know is written as a
/// stricter one that they do.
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
        KeyState::Disabled | KeyState::PendingImport => (TombstoneState::Disabled, false),
        KeyState::Suspended | KeyState::Deactivated | KeyState::Compromised => {
            (TombstoneState::Disabled, true)
        }
        KeyState::DestructionScheduled { at } => {
            (TombstoneState::DestructionScheduled { at }, false)
        }
        KeyState::Destroyed { .. } => (TombstoneState::Destroyed, false),
    };
    Some(Tombstone {
        key,
        version,
        forbidden,
        final_phase,
        still_processes,
        destroyed_at: state.destroyed_at(),
    })
}
