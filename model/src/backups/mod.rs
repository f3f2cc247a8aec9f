//! The known backups and the last restore drill.
//!
//! A backup keeps the keys that are destroyed later, and the cluster cannot know when its last copy
//! is gone. These records are therefore never deleted, and a restore keeps them.

mod apply;
mod change;
mod state;
pub(crate) mod view;

pub use change::{BackupChange, RecordBackup, RecordDrill};
pub use state::{BackupContents, BackupKind, BackupRecord, Drill};
