//! Backups: streamed to a caller, or made by schedule into a folder.

mod archives;
mod folder;
mod schedule;
mod stream;

pub use archives::Archive;
pub(crate) use schedule::ScheduledBackups;
pub use schedule::{BackupView, Schedule};
pub use stream::{Backup, Backups};
