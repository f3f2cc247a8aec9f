//! Lets `strongroom restore` borrow the data directory and the HSM from a server that belongs to no
//! cluster. In a container, the server cannot simply be stopped, because the command would end too.
//!
//! The command locks the directory itself. The server then restarts, and opens nothing until the
//! lock is released, which also happens if the command is killed.

use std::fs::{File, TryLockError};
use std::path::Path;

use super::DataDirError;

/// Keeps an empty node's server paused until it is dropped.
#[derive(Debug)]
pub(crate) struct RestoreLock {
    _directory: File,
}

impl RestoreLock {
    /// Blocks while another restore holds the lock.
    pub(crate) fn acquire(data_dir: &Path) -> Result<Self, DataDirError> {
        let lock = || {
            let directory = File::open(data_dir)?;
            directory.lock()?;
            Ok(Self { _directory: directory })
        };
        lock().map_err(|source| DataDirError::Io { path: data_dir.to_owned(), source })
    }

    pub(crate) fn is_held(data_dir: &Path) -> bool {
        File::open(data_dir).is_ok_and(|directory| {
            matches!(directory.try_lock_shared(), Err(TryLockError::WouldBlock))
        })
    }
}
