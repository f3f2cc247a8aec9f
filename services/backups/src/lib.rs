//! Backups: streamed to a caller, or written to a folder or a bucket as full backups and increments.

mod archives;
mod config;
mod drill;
mod due;
mod full;
mod increments;
mod inventory;
mod member;
mod recorder;
mod schedule;
mod stream;
mod view;

pub use archives::AuditArchive;
pub use config::BackupSchedule;
pub(crate) use member::BackupReason;
pub(crate) use recorder::BackupRecorder;
pub(crate) use schedule::ScheduledBackups;
pub use stream::{BackupService, BackupStream};
pub use view::{BackupView, ContinuousView};
