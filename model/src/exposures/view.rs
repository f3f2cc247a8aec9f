//! Read-only queries for lost HSMs and the key versions they expose.

use model_types::{Epoch, KeyId, Time, Version};

use super::record_keys as at;
use super::state::Exposure;
use crate::kek;
use crate::keys::KeyVersion;
use crate::machine::records::{read, table};
use crate::machine::{Records, StateReadError, tables};

/// Returns all lost HSMs, ordered by node id.
pub fn exposures(records: &dyn Records) -> Result<Vec<Exposure>, StateReadError> {
    table(records, tables::EXPOSURE)
}

/// Counts the existing key versions that a lost HSM exposes.
pub fn count_exposed(records: &dyn Records, exposure: &Exposure) -> Result<u64, StateReadError> {
    let marked = read::<u64>(records, &at::exposed_count(exposure.node))?.unwrap_or(0);
    let mut total = marked;
    for epoch in &exposure.epochs {
        total += kek::view::count_under_epoch(records, *epoch)?;
    }
    Ok(total)
}

/// A pagination cursor for the key versions that a lost HSM can unwrap. Versions that were since
/// re-wrapped under a new KEK are listed last, so one that is re-wrapped between two pages appears
/// twice rather than not at all.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ExposureCursor {
    /// The epoch of the lost HSM's KEK that still wraps this key version, or `None` if the version
    /// has been re-wrapped under a newer KEK.
    pub under: Option<Epoch>,
    pub key: KeyId,
    pub version: Version,
}

/// Returns a page of the key versions that a lost HSM exposes.
pub fn exposed(
    records: &dyn Records,
    exposure: &Exposure,
    after: Option<ExposureCursor>,
    limit: usize,
) -> Result<Vec<ExposureCursor>, StateReadError> {
    let mut page = Vec::new();
    let stages = exposure.epochs.iter().copied().map(Some).chain([None]);
    let reached = after.map(|after| after.under);
    let stages = stages.skip_while(|stage| reached.is_some_and(|reached| *stage != reached));
    for under in stages {
        let after = after.filter(|after| after.under == under);
        let (prefix, after) = match under {
            Some(epoch) => {
                let after = after.map(|at| kek::record_keys::under(epoch, at.key, at.version));
                (kek::record_keys::all_under(epoch), after)
            }
            None => {
                let after = after.map(|at| at::exposed(exposure.node, at.key, at.version));
                (at::all_exposed(exposure.node), after)
            }
        };
        for (record, _) in records.scan(&prefix, after.as_deref(), limit - page.len())? {
            let (key, version) = match under {
                Some(_) => kek::record_keys::parse_under(&record)?,
                None => at::parse_exposed(&record)?,
            };
            page.push(ExposureCursor { under, key, version });
        }
    }
    Ok(page)
}

/// Returns when a key version first became exposed, meaning that a lost HSM could unwrap it.
/// Returns `None` if it is not exposed.
pub fn exposed_at(
    records: &dyn Records,
    exposures: &[Exposure],
    key: KeyId,
    stored: &KeyVersion,
) -> Result<Option<Time>, StateReadError> {
    let Some(wrapped) = &stored.wrapped else { return Ok(None) };
    let mut since = None;
    for exposure in exposures {
        let exposed = exposure.epochs.contains(&wrapped.epoch)
            || records.get(&at::exposed(exposure.node, key, stored.version))?.is_some();
        if exposed && since.is_none_or(|since| exposure.at < since) {
            since = Some(exposure.at);
        }
    }
    // The KEK protects no secret of a linked key, except the one from which a CA derives ACME bindings.
    let has_no_secret = |key: crate::Key| {
        key.traits.is_linked() && key.purpose != model_types::Purpose::CertificateAuthority
    };
    if since.is_some() && crate::view::key_by_id(records, key)?.is_some_and(has_no_secret) {
        return Ok(None);
    }
    Ok(since)
}
