//! Finds out which recovery kits can decrypt the KEKs that a backup needs.

use std::collections::BTreeMap;

use crypto::kit::KitPrivateKey;
use model::{KekEpoch, Records, view};
use model_types::KitId;
use serde::Serialize;
use trust::KitStatement;

use super::shared::text;
use super::succession::needed_epochs;

/// A recovery kit that can decrypt every KEK needed to restore a backup.
#[derive(Serialize)]
pub(super) struct CoveringKit {
    pub(super) id: String,
    /// `None` if the kit was dropped before the backup.
    pub(super) name: Option<String>,
}

pub(super) fn covering_kits(records: &impl Records) -> Result<Vec<CoveringKit>, String> {
    let mut names = BTreeMap::new();
    for kit in view::kits(records).map_err(text)? {
        let statement: KitStatement = trust::decode(&kit.statement).map_err(text)?;
        names.insert(statement.id, statement.name);
    }
    let ids = view::covering_kits(records).map_err(text)?;
    Ok(ids.iter().map(|id| CoveringKit { id: id.to_string(), name: names.remove(id) }).collect())
}

/// Checks that `kit` decrypts every KEK that a backup needs, and returns their epochs.
pub(super) fn check_kit(records: &impl Records, kit: &KitPrivateKey) -> Result<Vec<u32>, String> {
    let check = |epoch: &KekEpoch| escrowed_kek(records, kit, epoch).map(|_| epoch.epoch.0);
    needed_epochs(records)?.iter().map(check).collect()
}

/// Returns a backup's intact copy of a KEK for `kit`. The error names the kits to use instead.
pub(super) fn escrowed_kek(
    records: &impl Records,
    kit: &KitPrivateKey,
    epoch: &KekEpoch,
) -> Result<Vec<u8>, String> {
    let id = KitId(kit.id());
    let copies = view::escrow_copies(records, epoch.epoch, id).map_err(text)?;
    if !copies.is_empty() {
        let intact = kit.intact_copies(copies, &epoch.kek.0, &epoch.canary);
        return Ok(intact.map_err(|error| format!("epoch {}: {error}", epoch.epoch))?.remove(0));
    }
    let others: Vec<_> = covering_kits(records)?.into_iter().map(|other| other.id).collect();
    let advice = if others.is_empty() {
        "No kit opens this backup: use one that was taken after `recovery-kit create`, or a folder with later increments".to_owned()
    } else {
        format!("Use the kit {}", others.join(" or "))
    };
    Err(format!(
        "KEK epoch {} is not wrapped to the kit {id}, which is newer than the backup, was dropped \
         or belongs to another cluster. {advice}",
        epoch.epoch
    ))
}
