//! Backups, either streamed to a caller or written to a folder on a schedule.

mod archives;
mod drill;
mod folder;
mod recorder;
mod schedule;
mod stream;

pub use archives::AuditArchive;
pub(crate) use recorder::BackupRecorder;
pub(crate) use schedule::ScheduledBackups;
pub use schedule::{BackupSchedule, BackupView};
pub use stream::{BackupService, BackupStream};
