//! Errors that prevent the server from starting or force it to stop.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use cluster_service::InitError;
use raft_store::OpenError;
use thiserror::Error;
use transport::SetupError;

use super::bootstrap_files::BootstrapFileError;
use super::descriptors::TooFewDescriptors;
use crate::commands::ExitKind;
use crate::data_dir::DataDirError;
use crate::slot::SlotError;
use crate::tls::CertificateError;

#[derive(Debug, Error)]
pub(crate) enum ServerError {
    #[error("{key} {address} cannot be used: {source}")]
    Listen { key: &'static str, address: SocketAddr, source: io::Error },
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(
        "{} holds a replica but no node.json. If an init or join was interrupted here, empty the directory and \
         begin again; if node.json was lost, restore it, or remove this member and let the node join anew with \
         an empty directory", .0.display()
    )]
    NoNodeFile(PathBuf),
    #[error(
        "`arbiter` in [node] must be {is_arbiter}, as it was when this node joined. To change it, remove \
         the member and let it join again with an empty data directory"
    )]
    RoleChanged { is_arbiter: bool },
    #[error(transparent)]
    Slot(#[from] SlotError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error(transparent)]
    BootstrapFiles(#[from] BootstrapFileError),
    #[error("the files of [bootstrap] have changed")]
    BootstrapFilesChanged,
    #[error(transparent)]
    Peers(#[from] SetupError),
    #[error(transparent)]
    Replica(#[from] OpenError),
    #[error(transparent)]
    Bootstrap(#[from] InitError),
    #[error(transparent)]
    Descriptors(#[from] TooFewDescriptors),
    #[error("{0}")]
    Removed(&'static str),
    /// The replica failed, and storage writes can no longer be trusted.
    #[error("the replica cannot continue: {0}")]
    Fatal(String),
    #[error("the program panicked: {0}")]
    Panicked(String),
    #[error("cannot restart the process: {0}")]
    Restart(io::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl ServerError {
    /// Returns the exit code category, which tells an init system whether a restart can help.
    pub(super) fn exit_kind(&self) -> ExitKind {
        match self {
            Self::DataDir(error) => ExitKind::from_data_dir_error(error),
            Self::NoNodeFile(_) => ExitKind::Data,
            Self::Slot(error) => ExitKind::from_slot_error(error),
            Self::Replica(error) => ExitKind::from_replica_error(error),
            Self::Certificate(_)
            | Self::BootstrapFiles(_)
            | Self::Descriptors(_)
            | Self::RoleChanged { .. } => ExitKind::Configuration,
            Self::Removed(_) => ExitKind::Removed,
            Self::Listen { .. }
            | Self::BootstrapFilesChanged
            | Self::Peers(_)
            | Self::Bootstrap(_)
            | Self::Fatal(_)
            | Self::Panicked(_)
            | Self::Restart(_)
            | Self::Io(_) => ExitKind::Transient,
        }
    }
}
