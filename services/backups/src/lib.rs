//! Backups: streamed to a caller, or written to a folder or a bucket as full backups and increments.
//!
//! `step` makes the decisions. `schedule` and `member` run its steps, and perform their actions.
#![forbid(unsafe_code)]

mod archives;
mod before_use;
mod config;
mod drill;
mod full;
mod handles;
mod increments;
mod inventory;
mod member;
mod metrics;
mod recorder;
mod request;
mod schedule;
mod sharing;
mod step;
mod stream;
mod view;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use archives::{AuditArchive, subtract};
pub use config::BackupSchedule;
pub use drill::render_target;
pub use handles::{BackupHandles, ClusterAccess};
pub use metrics::METRICS;
pub use schedule::ScheduledBackups;
pub use step::BackupReason;
pub use stream::{BackupService, BackupStream};

/// Ignores poisoning. The guarded values are replaced whole, so a panic cannot leave one half updated.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
