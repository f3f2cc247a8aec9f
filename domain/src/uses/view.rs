//! What is counted of each version of a key. Counts move no revision.

use serde::{Deserialize, Serialize};
use terms::{KeyId, Time, Version};

use crate::machine::records::read;
use crate::machine::tables::{self, key_of};
use crate::machine::{Broken, Records};

#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Usage {
    /// Encrypted since the audit log began.
    pub messages: u64,
    /// The time and the index of its last `released` leaf.
    pub last: Option<(Time, u64)>,
}

pub fn usage(records: &impl Records, key: KeyId, version: Version) -> Result<Usage, Broken> {
    Ok(read(records, &place(key, version))?.unwrap_or_default())
}

pub(crate) fn place(key: KeyId, version: Version) -> Vec<u8> {
    key_of(tables::USAGE, &[&key.0, &version.0.to_be_bytes()])
}
