//! What a node reports of its disk.

use serde::{Deserialize, Serialize};

/// The state of a disk. Ordered from bad to good.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StorageState {
    Full,
    Low,
    Ok,
}

impl StorageState {
    pub const ALL: [Self; 3] = [Self::Ok, Self::Low, Self::Full];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Low => "low",
            Self::Full => "full",
        }
    }
}

/// What a node reports about its disk. Crosses the wire.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct Storage {
    pub state: StorageState,
    pub free_bytes: u64,
}

/// The disk of the audit files, in bytes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct AuditRoom {
    pub free: u64,
    pub total: u64,
    pub reserve: u64,
}
