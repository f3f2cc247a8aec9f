//! Backups, either streamed to a caller or written to a folder on a schedule.

mod archives;
mod folder;
mod schedule;
mod stream;

pub use archives::Archive;
pub(crate) use schedule::ScheduledBackups;
pub use schedule::{BackupView, Schedule};
pub use stream::{Backup, Backups};
