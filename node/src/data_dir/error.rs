//! Errors from opening or using a data directory.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

#[derive(Debug, Error)]
pub(crate) enum DataDirError {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{} is in use by another strongroom server", .0.display())]
    InUse(PathBuf),
    #[error("{}: {reason}", path.display())]
    Unreadable { path: PathBuf, reason: String },
    #[error(
        "{} belongs to the node {found:?}, but this configuration names {expected:?}: correct \
         `node.name` or `node.data_dir`", path.display()
    )]
    Foreign { path: PathBuf, found: String, expected: String },
    #[error(
        "{} is not empty and holds no node.json: it is not a data directory of strongroom. Name an \
         empty directory", .0.display()
    )]
    NotADataDir(PathBuf),
}
