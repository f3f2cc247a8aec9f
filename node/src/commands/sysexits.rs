//! Exit codes from sysexits(3) that tell an init system when a restart will not help.

use std::process::ExitCode;

use hsm::OpenError;

use crate::admin::AdminClientError;
use crate::config::ConfigError;
use crate::data_dir::DataDirError;
use crate::slot::{SealedPinError, SlotError};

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
pub(crate) enum ExitKind {
    /// A possibly transient failure, which a restart may fix.
    Transient = 1,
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
    pub(crate) fn code(self, kind: ExitKind) -> ExitCode {
        ExitCode::from(if self.sysexits { kind as u8 } else { 1 })
    }
}

/// A command's error message and exit code category.
#[derive(Debug)]
pub(crate) struct CommandError {
    pub(crate) message: String,
    pub(crate) kind: ExitKind,
}

impl From<String> for CommandError {
    fn from(message: String) -> Self {
        Self { message, kind: ExitKind::Transient }
    }
}

impl From<CommandError> for String {
    fn from(error: CommandError) -> Self {
        error.message
    }
}

impl From<AdminClientError> for CommandError {
    fn from(error: AdminClientError) -> Self {
        error.to_string().into()
    }
}

impl From<ConfigError> for CommandError {
    fn from(error: ConfigError) -> Self {
        Self { message: error.to_string(), kind: ExitKind::Configuration }
    }
}

impl From<DataDirError> for CommandError {
    fn from(error: DataDirError) -> Self {
        Self { message: error.to_string(), kind: ExitKind::from_data_dir_error(&error) }
    }
}

impl From<raft_store::OpenError> for CommandError {
    fn from(error: raft_store::OpenError) -> Self {
        Self { message: error.to_string(), kind: ExitKind::from_replica_error(&error) }
    }
}

impl From<SlotError> for CommandError {
    fn from(error: SlotError) -> Self {
        Self { message: error.to_string(), kind: ExitKind::from_slot_error(&error) }
    }
}

impl ExitKind {
    pub(crate) fn from_data_dir_error(error: &DataDirError) -> Self {
        match error {
            DataDirError::Io { .. } | DataDirError::InUse(_) => Self::Transient,
            DataDirError::Unreadable { .. }
            | DataDirError::Foreign { .. }
            | DataDirError::NotADataDir(_) => Self::Data,
        }
    }

    pub(crate) fn from_replica_error(error: &raft_store::OpenError) -> Self {
        if error.is_permanent() { Self::Data } else { Self::Transient }
    }

    pub(crate) fn from_slot_error(error: &SlotError) -> Self {
        if matches!(
            error,
            SlotError::Seal(SealedPinError::Missing(_) | SealedPinError::OtherToken(_))
        ) {
            return Self::Configuration;
        }
        let SlotError::Open(error) = error else { return Self::Transient };
        match error {
            OpenError::WrongPin
            | OpenError::PinRefused(_)
            | OpenError::FinalAttempt
            | OpenError::LoginInterrupted => Self::Slot,
            OpenError::Damaged { .. } => Self::Data,
            OpenError::NotAModule { .. }
            | OpenError::Ambiguous { .. }
            | OpenError::PinFile { .. }
            | OpenError::Refused(_) => Self::Configuration,
            OpenError::MissingLibrary { .. }
            | OpenError::ModuleFailed { .. }
            | OpenError::NoSuchToken { .. }
            | OpenError::PinHistoryFile { .. }
            | OpenError::Unusable { .. } => Self::Transient,
        }
    }
}
