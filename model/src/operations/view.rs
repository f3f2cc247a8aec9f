//! Usage counters of keys and key versions. Updating them does not change a key's revision.

use model_types::{KeyId, Time, Version};
use serde::{Deserialize, Serialize};

pub use super::count::may_encrypt_again;
use super::counters::read_counter;
use crate::keys::Limits;
use crate::machine::{Records, StateReadError};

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
    pub fn remaining(&self, limits: Limits) -> Limits {
        let left = |limit: Option<u64>, used| limit.map(|limit| limit.saturating_sub(used));
        Limits {
            uses: left(limits.uses, self.protected.uses),
            bytes: left(limits.bytes, self.protected.bytes),
        }
    }
}

/// Returns a key's usage, summed over all versions.
pub fn key_usage(records: &dyn Records, key: KeyId) -> Result<Usage, StateReadError> {
    usage(records, key, crate::at::WHOLE_KEY)
}

pub fn usage(records: &dyn Records, key: KeyId, version: Version) -> Result<Usage, StateReadError> {
    read_counter(records, key, version)
}
