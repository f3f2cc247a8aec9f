//! Unix sockets at paths of any length.
//!
//! A socket address holds at most 107 bytes. A longer path is reached through a descriptor of its directory.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

const ADDRESS_BYTES_MAX: usize = 107;

/// A path for `bind` and `connect`, which is valid while this value lives.
pub(super) struct SocketPath {
    path: PathBuf,
    _directory: Option<File>,
}

impl SocketPath {
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        let length = path.as_os_str().len();
        let parts = path.parent().zip(path.file_name());
        let Some((directory, name)) = parts.filter(|_| length > ADDRESS_BYTES_MAX) else {
            return Ok(Self { path: path.to_owned(), _directory: None });
        };
        let directory = File::open(directory)?;
        let alias = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()));
        if !alias.exists() {
            return Err(io::Error::other(format!(
                "the socket path {} has {length} bytes, and without /proc the limit is \
                 {ADDRESS_BYTES_MAX}: mount /proc, or shorten `node.data_dir`",
                path.display()
            )));
        }
        Ok(Self { path: alias.join(name), _directory: Some(directory) })
    }
}

impl AsRef<Path> for SocketPath {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}
