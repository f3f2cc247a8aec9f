//! Exit codes from sysexits(3) that tell an init system when a restart will not help.

use std::process::ExitCode;

use hsm::OpenError;

use crate::admin::AskError;
use crate::config::Wrong;
use crate::data_dir::DataDirError;
use crate::slot::SlotError;

/// The `--sysexits` option, for commands run by systemd. Without it, every failure exits with 1.
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub(crate) struct Sysexits {
    /// Exit with 64 (usage), 65 (data), 69 (removed), 77 (HSM PIN) or 78 (configuration) if a
    /// restart cannot help
    #[arg(long)]
    pub(crate) sysexits: bool,
}

/// The category of a failure. The value is its exit code under `--sysexits`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Ending {
    /// A possibly transient failure, which a restart may fix.
    Trouble = 1,
    Usage = 64,
    /// The data directory is corrupt or does not belong to this node.
    Data = 65,
    /// The node was removed from its cluster.
    Removed = 69,
    /// The HSM rejected the PIN.
    Slot = 77,
    Configuration = 78,
}

impl Sysexits {
    pub(crate) fn code(self, ending: Ending) -> ExitCode {
        ExitCode::from(if self.sysexits { ending as u8 } else { 1 })
    }
}

/// A command's error message and exit code category.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) why: String,
    pub(crate) ending: Ending,
}

impl From<String> for Failed {
    fn from(why: String) -> Self {
        Self { why, ending: Ending::Trouble }
    }
}

impl From<Failed> for String {
    fn from(failed: Failed) -> Self {
        failed.why
    }
}

impl From<AskError> for Failed {
    fn from(error: AskError) -> Self {
        error.to_string().into()
    }
}

impl From<Wrong> for Failed {
    fn from(wrong: Wrong) -> Self {
        Self { why: wrong.to_string(), ending: Ending::Configuration }
    }
}

impl From<DataDirError> for Failed {
    fn from(error: DataDirError) -> Self {
        Self { why: error.to_string(), ending: Ending::of_data_dir(&error) }
    }
}

impl From<raft_store::OpenError> for Failed {
    fn from(error: raft_store::OpenError) -> Self {
        Self { why: error.to_string(), ending: Ending::of_replica(&error) }
    }
}

impl From<SlotError> for Failed {
    fn from(error: SlotError) -> Self {
        Self { why: error.to_string(), ending: Ending::of_slot(&error) }
    }
}

impl Ending {
    pub(crate) fn of_data_dir(error: &DataDirError) -> Self {
        match error {
            DataDirError::Io { .. } | DataDirError::InUse(_) => Self::Trouble,
            DataDirError::Unreadable { .. }
            | DataDirError::Foreign { .. }
            | DataDirError::NotOurs(_) => Self::Data,
        }
    }

    pub(crate) fn of_replica(error: &raft_store::OpenError) -> Self {
        if error.is_lasting() { Self::Data } else { Self::Trouble }
    }

    pub(crate) fn of_slot(error: &SlotError) -> Self {
        let SlotError::Open(error) = error else { return Self::Trouble };
        match error {
            OpenError::WrongPin
            | OpenError::PinRefused(_)
            | OpenError::LastTry
            | OpenError::Unanswered => Self::Slot,
            OpenError::Damaged { .. } => Self::Data,
            OpenError::NotAModule { .. }
            | OpenError::Ambiguous { .. }
            | OpenError::PinFile { .. }
            | OpenError::Refused(_) => Self::Configuration,
            OpenError::MissingLibrary { .. }
            | OpenError::NoSuchToken { .. }
            | OpenError::Tries { .. }
            | OpenError::Unusable { .. } => Self::Trouble,
        }
    }
}
