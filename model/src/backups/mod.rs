//! The known backups, the progress of continuous backup, and the last restore drill.
//!
//! A backup keeps the keys that are destroyed later, and the cluster cannot know when its last copy
//! is gone. The records of backups are therefore never deleted, and a restore keeps them.

mod apply;
mod before_use;
mod change;
mod continuous;
mod destination;
pub(crate) mod pending;
mod state;
pub(crate) mod view;

pub use before_use::BackupBeforeUse;
pub use change::{
    BackupChange, BeginContinuousBackup, RecordBackup, RecordBackupChain, RecordBackupDestination,
    RecordBackupProgress, RecordBackupSharing, RecordDrill, RecordTargetDrill, RequestBackup,
};
pub use continuous::{BackupProgress, ChainHead, ChainRecord, IncrementSecret};
pub use destination::{BackupLoss, DestinationReport};
pub use pending::LINEAGE_KEY_NAME;
pub use state::{BackupContents, BackupKind, BackupRecord, BackupTarget, Drill, TargetDrill};
