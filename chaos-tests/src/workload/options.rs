//! The size and mix of the workload, as a scenario file specifies them.

use serde::Deserialize;

/// The parameters of [`Load::mixed`](super::Load::mixed).
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkloadOptions {
    /// The number of clients. Each runs one operation at a time.
    pub clients: u32,
    /// The target number of operations per second, for all clients together.
    pub rate: u32,
    /// The number of keys in use at a time. Fewer keys cause more contention.
    pub keys: usize,
    /// The share of operations that change a key.
    pub write_percent: u32,
    /// Whether almost all changes are rotations, which conflict with each other.
    pub mostly_rotations: bool,
    /// Whether the cluster has `backup_before_use`, and will be restored from its backup.
    #[serde(skip)]
    pub has_backup: bool,
}

impl Default for WorkloadOptions {
    fn default() -> Self {
        Self {
            clients: 12,
            rate: 300,
            keys: 8,
            write_percent: 15,
            mostly_rotations: false,
            has_backup: false,
        }
    }
}
