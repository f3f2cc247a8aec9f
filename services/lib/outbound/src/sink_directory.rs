//! Confines file sinks to a configured directory. Links inside it are never followed.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, fstatvfs, mkdirat, openat};
use rustix::io::Errno;

use crate::error::{DestinationError, SendError};

/// The maximum length of a sink's file name. It leaves room for the suffixes added to name rotated
/// files and the file that tracks write progress.
const NAME_MAX: usize = 240;

/// The directories in which this node allows file sinks to write.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkDirectory {
    /// The base directory for relative sink paths.
    pub base: PathBuf,
    /// The directory that absolute sink paths must be inside.
    pub allowed_root: PathBuf,
    /// The node's data directories. A sink on the same disk must leave `free_min` bytes free.
    pub data_directories: Vec<PathBuf>,
    pub free_min: u64,
}

/// A validated sink file path, split into the configured root, subdirectories and file name.
#[derive(Clone, Debug)]
pub(crate) struct SinkPath {
    root: PathBuf,
    subdirectories: PathBuf,
    pub(crate) name: OsString,
}

impl SinkDirectory {
    pub(crate) fn resolve(&self, text: &str) -> Result<SinkPath, DestinationError> {
        let path = Path::new(text.trim_start_matches("./"));
        let (root, below) = match path.strip_prefix(&self.allowed_root) {
            Ok(below) => (&self.allowed_root, below),
            Err(_) => (&self.base, path),
        };
        let is_plain = |part| matches!(part, Component::Normal(name) if name.len() <= NAME_MAX);
        let is_valid = below.components().all(is_plain)
            && !text.ends_with('/')
            && !text.contains(char::is_control);
        let (subdirectories, name) = below
            .parent()
            .zip(below.file_name())
            .filter(|_| is_valid)
            .ok_or(DestinationError::OutsideDirectory)?;
        // Look for symbolic links in the path only to report a misconfiguration early. The actual
        // protection is `O_NOFOLLOW` when the file is opened.
        let metadata = |path: &Path| fs::symlink_metadata(root.join(path));
        let mut parents =
            subdirectories.ancestors().filter(|it| *it != Path::new("")).flat_map(metadata);
        if parents.any(|it| !it.is_dir()) || metadata(below).is_ok_and(|it| !is_file(&it)) {
            return Err(DestinationError::NotRegularFile);
        }
        Ok(SinkPath {
            root: root.clone(),
            subdirectories: subdirectories.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Opens the parent directory of a sink file, creating it if necessary.
    pub(crate) fn open_parent(&self, path: &SinkPath) -> Result<File, SendError> {
        fs::create_dir_all(&path.root)?;
        let mut dir = File::open(&path.root)?;
        for name in &path.subdirectories {
            let open = || {
                openat(
                    &dir,
                    name,
                    OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
                    Mode::empty(),
                )
            };
            if matches!(open(), Err(Errno::NOENT)) {
                mkdirat(&dir, name, Mode::from(0o750))?;
                dir.sync_all()?;
            }
            dir = open()?.into();
        }
        let disk = fstatvfs(&dir)?;
        let device = dir.metadata()?.dev();
        let shares_data_disk =
            self.data_directories.iter().flat_map(fs::metadata).any(|it| it.dev() == device);
        if shares_data_disk && disk.f_bavail.saturating_mul(disk.f_frsize) < self.free_min {
            return Err(SendError::DiskFull);
        }
        Ok(dir)
    }
}

/// Opens or creates a regular file in `dir`, without following links.
pub(crate) fn open(dir: &File, name: &OsString, more: OFlags) -> Result<File, SendError> {
    let flags =
        OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(dir, name, flags | more, Mode::from(0o640))?);
    if is_file(&file.metadata()?) { Ok(file) } else { Err(DestinationError::NotRegularFile.into()) }
}

fn is_file(metadata: &fs::Metadata) -> bool {
    metadata.is_file() && metadata.nlink() == 1
}
