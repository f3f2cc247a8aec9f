//! Types that describe a node's free disk space.

use serde::{Deserialize, Serialize};

/// How full a disk is. Variants are ordered from worst to best.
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

/// A node's disk status. It is sent between nodes, so its encoding must not change.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize, Deserialize)]
pub struct DiskStatus {
    pub state: StorageState,
    pub free_bytes: u64,
}

/// Free, total and reserved bytes on the disk that holds the audit files.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct AuditCapacity {
    pub free: u64,
    pub total: u64,
    pub reserve: u64,
}
