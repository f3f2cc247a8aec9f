//! What a member says of its scheduled backups.

use model_types::Time;
use serde::{Deserialize, Serialize};

/// A backup that was read back as it was written.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Verified {
    pub at: Time,
    pub index: u64,
    pub bytes: u64,
}

/// What a member says of its backups.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct BackupStatus {
    /// Absent where none are configured.
    pub(crate) interval_ms: Option<u64>,
    pub(crate) running: bool,
    pub(crate) last: Option<Verified>,
    /// The last attempt, if it failed: when, and why.
    pub(crate) failed: Option<(Time, String)>,
}
