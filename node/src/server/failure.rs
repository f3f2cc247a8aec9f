//! Errors that prevent the server from starting or force it to stop.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use cluster_service::InitError;
use raft_store::OpenError;
use thiserror::Error;
use transport::SetupError;

use super::bootstrap_files::InstallationError;
use super::descriptors::TooFew;
use crate::commands::Ending;
use crate::data_dir::DataDirError;
use crate::slot::SlotError;
use crate::tls::CertificateError;

#[derive(Debug, Error)]
pub(crate) enum Failure {
    #[error("{what}.listen {address} cannot be used: {source}")]
    Listen { what: &'static str, address: SocketAddr, source: io::Error },
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(
        "{} holds a replica but no node.json. If an init or join was interrupted here, empty the directory and \
         begin again; if node.json was lost, restore it, or remove this member and let the node join anew with \
         an empty directory", .0.display()
    )]
    NoNodeFile(PathBuf),
    #[error(transparent)]
    Slot(#[from] SlotError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error(transparent)]
    Installation(#[from] InstallationError),
    #[error("the files of [bootstrap] have changed")]
    OtherInstallation,
    #[error(transparent)]
    Peers(#[from] SetupError),
    #[error(transparent)]
    Replica(#[from] OpenError),
    #[error(transparent)]
    Founding(#[from] InitError),
    #[error(transparent)]
    Descriptors(#[from] TooFew),
    #[error("{0}")]
    Removed(&'static str),
    /// The replica failed, and storage writes can no longer be trusted.
    #[error("the replica cannot continue: {0}")]
    Fatal(String),
    #[error("the program panicked: {0}")]
    Panicked(String),
    #[error("cannot restart the process: {0}")]
    NotAgain(io::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Failure {
    /// Returns the exit code category, which tells an init system whether a restart can help.
    pub(super) fn ending(&self) -> Ending {
        match self {
            Self::DataDir(error) => Ending::of_data_dir(error),
            Self::NoNodeFile(_) => Ending::Data,
            Self::Slot(error) => Ending::of_slot(error),
            Self::Replica(error) => Ending::of_replica(error),
            Self::Certificate(_) | Self::Installation(_) | Self::Descriptors(_) => {
                Ending::Configuration
            }
            Self::Removed(_) => Ending::Removed,
            Self::Listen { .. }
            | Self::OtherInstallation
            | Self::Peers(_)
            | Self::Founding(_)
            | Self::Fatal(_)
            | Self::Panicked(_)
            | Self::NotAgain(_)
            | Self::Io(_) => Ending::Trouble,
        }
    }
}
