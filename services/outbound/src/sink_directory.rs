//! Confines file sinks to a configured directory. Links inside it are never followed.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, fstatvfs, mkdirat, openat};
use rustix::io::Errno;

use crate::error::{Undelivered, Unfit};

/// The maximum length of a file name, leaving space for the suffixes of rotated files and the
/// position file.
const NAME_MAX: usize = 240;

/// The directories in which this node allows file sinks to write.
#[derive(Clone, Debug, PartialEq)]
pub struct Folder {
    /// The base directory for relative sink paths.
    pub home: PathBuf,
    /// The directory that absolute sink paths must be inside.
    pub bound: PathBuf,
    /// The node's data directories. A sink on the same disk must leave `free_min` bytes free.
    pub guarded: Vec<PathBuf>,
    pub free_min: u64,
}

/// A validated sink file path, split into the configured root, subdirectories and file name.
#[derive(Clone, Debug)]
pub(crate) struct Way {
    root: PathBuf,
    folders: PathBuf,
    pub(crate) name: OsString,
}

impl Folder {
    pub(crate) fn way(&self, text: &str) -> Result<Way, Unfit> {
        let path = Path::new(text.trim_start_matches("./"));
        let (root, below) = match path.strip_prefix(&self.bound) {
            Ok(below) => (&self.bound, below),
            Err(_) => (&self.home, path),
        };
        let is_plain = |part| matches!(part, Component::Normal(name) if name.len() <= NAME_MAX);
        let is_fit = below.components().all(is_plain)
            && !text.ends_with('/')
            && !text.contains(char::is_control);
        let (folders, name) =
            below.parent().zip(below.file_name()).filter(|_| is_fit).ok_or(Unfit::Outside)?;
        // This check only reports mistakes early. The actual protection is `O_NOFOLLOW` when the
        // file is opened.
        let found = |path: &Path| fs::symlink_metadata(root.join(path));
        let mut on_the_way = folders.ancestors().filter(|it| *it != Path::new("")).flat_map(found);
        if on_the_way.any(|it| !it.is_dir()) || found(below).is_ok_and(|it| !is_file(&it)) {
            return Err(Unfit::NoFile);
        }
        Ok(Way { root: root.clone(), folders: folders.to_owned(), name: name.to_owned() })
    }

    /// Opens the parent directory of a sink file, creating it if necessary.
    pub(crate) fn enter(&self, way: &Way) -> Result<File, Undelivered> {
        fs::create_dir_all(&way.root)?;
        let mut dir = File::open(&way.root)?;
        for name in &way.folders {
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
        let (disk, device) = (fstatvfs(&dir)?, dir.metadata()?.dev());
        let is_guarded = self.guarded.iter().flat_map(fs::metadata).any(|it| it.dev() == device);
        if is_guarded && disk.f_bavail.saturating_mul(disk.f_frsize) < self.free_min {
            return Err(Undelivered::NoRoom);
        }
        Ok(dir)
    }
}

/// Opens or creates a regular file in `dir`, without following links.
pub(crate) fn open(dir: &File, name: &OsString, more: OFlags) -> Result<File, Undelivered> {
    let flags =
        OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(dir, name, flags | more, Mode::from(0o640))?);
    if is_file(&file.metadata()?) { Ok(file) } else { Err(Unfit::NoFile.into()) }
}

fn is_file(found: &fs::Metadata) -> bool {
    found.is_file() && found.nlink() == 1
}
