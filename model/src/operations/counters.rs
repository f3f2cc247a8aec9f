//! Stores the usage counters of keys and key versions.
//!
//! Each counter has a record of its own, except that from format 7 on, a key's total shares one
//! with the newest version that was used. Most operations therefore change only one record.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use model_types::{KeyId, Version};
use serde::{Deserialize, Serialize};

use super::view::Usage;
use crate::at::WHOLE_KEY;
use crate::machine::records::read;
use crate::machine::tables::{self, record_key};
use crate::machine::{ApplyContext, ApplyError, Records, StateReadError};

/// The usage of a key over all versions, and of the newest version that was used.
#[derive(Deserialize, Serialize)]
pub(crate) struct CombinedUsage {
    pub(crate) total: Usage,
    version: Version,
    of_version: Usage,
}

pub(crate) fn combined_record_key(key: KeyId) -> Vec<u8> {
    record_key(tables::COMBINED_USAGE, &[&key.0])
}

pub(crate) fn single_record_key(key: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::USAGE, &[&key.0, &version.0.to_be_bytes()])
}

/// Reads one counter. `WHOLE_KEY` selects the key's total.
pub(super) fn read_counter(
    records: &dyn Records,
    key: KeyId,
    version: Version,
) -> Result<Usage, StateReadError> {
    match read::<CombinedUsage>(records, &combined_record_key(key))? {
        Some(combined) if version == WHOLE_KEY => Ok(combined.total),
        Some(combined) if version == combined.version => Ok(combined.of_version),
        Some(_) | None => read_single(records, key, version),
    }
}

fn read_single(
    records: &dyn Records,
    key: KeyId,
    version: Version,
) -> Result<Usage, StateReadError> {
    Ok(read(records, &single_record_key(key, version))?.unwrap_or_default())
}

/// The counters of one key that are being changed.
pub(super) struct KeyCounters {
    key: KeyId,
    /// The version in the key's stored [`CombinedUsage`], if it has one.
    combined_version: Option<Version>,
    counters: BTreeMap<Version, Usage>,
}

impl KeyCounters {
    pub(super) fn load(records: &dyn Records, key: KeyId) -> Result<Self, StateReadError> {
        let mut loaded = Self { key, combined_version: None, counters: BTreeMap::new() };
        if let Some(combined) = read::<CombinedUsage>(records, &combined_record_key(key))? {
            loaded.combined_version = Some(combined.version);
            loaded.counters.insert(WHOLE_KEY, combined.total);
            loaded.counters.insert(combined.version, combined.of_version);
        }
        Ok(loaded)
    }

    /// Returns a counter to change. `WHOLE_KEY` selects the key's total.
    pub(super) fn counter(
        &mut self,
        records: &dyn Records,
        version: Version,
    ) -> Result<&mut Usage, StateReadError> {
        Ok(match self.counters.entry(version) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(read_single(records, self.key, version)?),
        })
    }
}

impl ApplyContext<'_> {
    /// Overwrites one counter. `WHOLE_KEY` selects the key's total.
    pub(crate) fn put_usage(
        &mut self,
        key: KeyId,
        version: Version,
        usage: Usage,
    ) -> Result<(), ApplyError> {
        let mut counters = KeyCounters::load(&self.draft, key)?;
        *counters.counter(&self.draft, version)? = usage;
        self.put_counters(counters, self.has_format_7()?)
    }

    pub(super) fn put_counters(
        &mut self,
        mut changed: KeyCounters,
        has_format_7: bool,
    ) -> Result<(), ApplyError> {
        let key = changed.key;
        let newest = changed.counters.last_key_value().map(|(version, usage)| (*version, *usage));
        if let Some((version, of_version)) = newest
            && version != WHOLE_KEY
            && has_format_7
        {
            let total = *changed.counter(&self.draft, WHOLE_KEY)?;
            self.draft.put(combined_record_key(key), &CombinedUsage { total, version, of_version });
            for combined in [WHOLE_KEY, version] {
                changed.counters.remove(&combined);
                if changed.combined_version != Some(version) {
                    self.remove_single(key, combined)?;
                }
            }
        }
        for (version, usage) in changed.counters {
            self.draft.put(single_record_key(key, version), &usage);
        }
        Ok(())
    }

    fn remove_single(&mut self, key: KeyId, version: Version) -> Result<(), StateReadError> {
        let record = single_record_key(key, version);
        if self.draft.get(&record)?.is_some() {
            self.draft.remove(record);
        }
        Ok(())
    }
}
