//! Determines what kind of file an output path refers to, following symlinks.

use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::descriptor;

/// The maximum number of symlinks to follow, the same as in Linux.
const LINKS_MAX: usize = 40;

#[derive(Debug, PartialEq)]
pub(super) enum PathKind {
    /// A file descriptor that is already open.
    Descriptor(i32),
    /// A pipe, terminal or other character device.
    Stream(PathBuf),
    Block(PathBuf),
    /// A regular file.
    File(PathBuf),
    /// The path does not exist yet.
    Missing(PathBuf),
}

pub(super) fn find(name: &Path) -> io::Result<PathKind> {
    let mut path = name.to_path_buf();
    for _ in 0..LINKS_MAX {
        if let Some(number) = descriptor::number(&path) {
            return Ok(PathKind::Descriptor(number));
        }
        match fs::read_link(&path) {
            Ok(link) => {
                let next = path.with_file_name("").join(link);
                // A `/proc` link to another process's descriptor may point to a pipe, which has no
                // real path.
                if !next.try_exists()? && path.try_exists()? {
                    return Ok(PathKind::Stream(path));
                }
                path = next;
            }
            Err(_) => return classify(path),
        }
    }
    Err(Errno::LOOP.into())
}

fn classify(path: PathBuf) -> io::Result<PathKind> {
    let kind = match fs::metadata(&path) {
        Ok(metadata) => metadata.file_type(),
        Err(error) if error.kind() == io::ErrorKind::NotFound && path.file_name().is_some() => {
            return Ok(PathKind::Missing(path));
        }
        Err(error) => return Err(error),
    };
    if kind.is_dir() {
        Err(io::ErrorKind::IsADirectory.into())
    } else if kind.is_file() {
        Ok(PathKind::File(path))
    } else if kind.is_block_device() {
        Ok(PathKind::Block(path))
    } else {
        Ok(PathKind::Stream(path))
    }
}
