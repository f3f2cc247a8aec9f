//! Errors of the chaos tool itself. They make a run inconclusive, and are never violations.

use std::io;
use std::time::Duration;

use thiserror::Error;

use crate::program::ProgramError;

/// Why a run, or one of its faults, could not be completed.
#[derive(Debug, Error)]
pub enum RunError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error("the cluster did not start: {0}")]
    Start(String),
    #[error("gave up after {limit:?}: {reason}")]
    Timeout { limit: Duration, reason: String },
    #[error("no other node reports the metric {0}")]
    UnknownMetric(String),
    /// The machine or the cluster's shape does not allow a fault.
    #[error("{0}")]
    Unsupported(String),
}
