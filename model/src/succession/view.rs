//! Read-only queries for past restores and for the keys that a restore must not revive.

use model_types::{KeyId, KeyName, Namespace, Operation};

use super::state::{MaterialId, Succession, Tombstone, TombstoneState};
use crate::keys::{self, Key, KeyState, KeyVersion, Phase};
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
    let mut tombstones = Vec::<Tombstone>::new();
    let mut last = None;
    for (record, bytes) in &page {
        let key: Key = parse(record, bytes)?;
        let versions = keys::view::versions(records, key.id, None, usize::MAX)?;
        let whole_key = tombstone(key.id, key.state, &key.lifecycle.phase);
        if key.state.destroyed_at().is_some() {
            // A recovery must know which versions were compromised or deactivated.
            let ended = versions.iter().filter_map(|stored| version_tombstone(&key, stored));
            tombstones.extend(ended.filter(|tombstone| tombstone.final_phase.is_some()));
            let material = versions.iter().map(MaterialId::of).collect();
            tombstones.extend(whole_key.map(|whole_key| Tombstone { material, ..whole_key }));
        } else {
            tombstones.extend(whole_key);
            tombstones.extend(versions.iter().filter_map(|stored| version_tombstone(&key, stored)));
        }
        last = Some((key.namespace, key.name));
    }
    Ok((tombstones, last.filter(|_| page.len() == limit)))
}

fn version_tombstone(key: &Key, stored: &KeyVersion) -> Option<Tombstone> {
    let is_too_old =
        stored.version < key.decrypt_from() && stored.state.kind().allows(Operation::Disable);
    let awaits_import =
        !is_too_old && stored.state == KeyState::PendingImport && stored.imported.is_some();
    let state = if is_too_old || awaits_import { KeyState::Disabled } else { stored.state };
    Some(Tombstone {
        version: Some(stored.version),
        material: vec![MaterialId::of(stored)],
        awaits_import,
        ..tombstone(key.id, state, &stored.phase)?
    })
}

/// Builds a tombstone, which keeps a key or key version unusable after an older backup is restored.
/// Older releases read tombstones too, so a lifecycle state that they do not know is written as a
/// stricter one that they do.
fn tombstone(key: KeyId, state: KeyState, phase: &Phase) -> Option<Tombstone> {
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
        version: None,
        forbidden,
        final_phase,
        still_processes,
        destroyed_at: state.destroyed_at(),
        material: Vec::new(),
        awaits_import: false,
    })
}
