//! The messages in which a member reports on its scheduled backups.

use model_types::Time;
use serde::{Deserialize, Serialize};

/// A backup that was written and then verified by reading it back.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct VerifiedBackup {
    pub at: Time,
    pub index: u64,
    pub bytes: u64,
}

/// The status of one member's scheduled backups.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct BackupStatus {
    /// The backup interval, or `None` if the member has no backup schedule.
    pub(crate) interval_ms: Option<u64>,
    pub(crate) running: bool,
    pub(crate) last: Option<VerifiedBackup>,
    /// The time and error message of the last backup attempt, if it failed.
    pub(crate) failed: Option<(Time, String)>,
}
