//! A small text file in the replica's directory, for a fact about this node that must survive a
//! restart.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wal::Files;

use crate::config::Config;
use crate::storage::files::{read, write_durably};

/// A file that records a local fact. It stays with the replica's data if the node is replaced.
#[derive(Clone, Debug)]
pub struct Marker {
    disk: Arc<dyn Files>,
    path: PathBuf,
}

impl Marker {
    pub(crate) fn new(config: &Config, name: &str) -> Self {
        Self { disk: Arc::clone(&config.files), path: config.dir.join(name) }
    }

    /// Returns another marker in the same directory.
    pub(crate) fn sibling(&self, name: &str) -> Self {
        Self { disk: Arc::clone(&self.disk), path: self.path.with_file_name(name) }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the text, or `None` if the file does not exist.
    pub fn read(&self) -> io::Result<Option<String>> {
        match read(&*self.disk, &self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => Ok(Some(String::from_utf8_lossy(&bytes?).into_owned())),
        }
    }

    /// Replaces the text, and syncs it to disk.
    pub fn write(&self, text: &str) -> io::Result<()> {
        write_durably(&*self.disk, &self.path, text.as_bytes())
    }
}
