//! Usage counters of keys and key versions. Updating them does not change a key's revision.

use model_types::{KeyId, Time, Version};
use serde::{Deserialize, Serialize};

use crate::keys::Limits;
use crate::machine::records::{parse, read};
use crate::machine::tables::{self, key_of};
use crate::machine::{Broken, Records};

/// A number of operations and their total size.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Count {
    pub uses: u64,
    pub bytes: u64,
}

/// The usage counters of a key or key version. Only successful operations are counted.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Usage {
    pub all: Count,
    /// Operations that protect new data, such as encryption and signing. Usage limits apply to this
    /// count.
    pub protected: Count,
    pub last: Option<Time>,
}

impl Usage {
    /// Returns how many operations and bytes remain under `limits`.
    pub fn left_of(&self, limits: Limits) -> Limits {
        let left = |limit: Option<u64>, used| limit.map(|limit| limit.saturating_sub(used));
        Limits {
            uses: left(limits.uses, self.protected.uses),
            bytes: left(limits.bytes, self.protected.bytes),
        }
    }
}

/// Returns a key's usage, summed over all versions.
pub fn key_usage(records: &impl Records, key: KeyId) -> Result<Usage, Broken> {
    usage(records, key, crate::at::WHOLE)
}

/// A pagination cursor over the usage counters.
type Counted = Option<(KeyId, Version)>;

/// Scans the next `limit` usage records and returns each key's last-used time, with the next
/// cursor.
pub fn last_uses(
    records: &impl Records,
    after: Counted,
    limit: usize,
) -> Result<(Vec<(KeyId, Time)>, Counted), Broken> {
    let after = after.map(|(key, version)| place(key, version));
    let (mut used, mut last) = (Vec::new(), None);
    for (record, bytes) in records.scan(&[tables::USAGE], after.as_deref(), limit)? {
        let (key, version) = *last.insert(tables::version_of(&record, 1)?);
        if version == crate::at::WHOLE {
            used.extend(parse::<Usage>(&record, &bytes)?.last.map(|at| (key, at)));
        }
    }
    Ok((used, last))
}

pub fn usage(records: &impl Records, key: KeyId, version: Version) -> Result<Usage, Broken> {
    Ok(read(records, &place(key, version))?.unwrap_or_default())
}

pub(crate) fn place(key: KeyId, version: Version) -> Vec<u8> {
    key_of(tables::USAGE, &[&key.0, &version.0.to_be_bytes()])
}
