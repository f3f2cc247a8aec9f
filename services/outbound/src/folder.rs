//! The folder in which a node writes the files of sinks. No link below it is followed.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, fstatvfs, mkdirat, openat};
use rustix::io::Errno;

use crate::error::{Undelivered, Unfit};

/// Of a name, with room for the endings of the files beside it.
const NAME_MAX: usize = 240;

#[derive(Clone, Debug, PartialEq)]
pub struct Folder {
    /// Relative paths begin here.
    pub home: PathBuf,
    /// Absolute paths are below this.
    pub bound: PathBuf,
    /// The node's own directories. On their disks so many bytes stay free.
    pub guarded: Vec<PathBuf>,
    pub free_min: u64,
}

/// The way to a file, from a folder that the configuration names.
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
        // For an early answer. What holds is that nothing is opened through a link.
        let found = |path: &Path| fs::symlink_metadata(root.join(path));
        let mut on_the_way = folders.ancestors().filter(|it| *it != Path::new("")).flat_map(found);
        if on_the_way.any(|it| !it.is_dir()) || found(below).is_ok_and(|it| !is_file(&it)) {
            return Err(Unfit::NoFile);
        }
        Ok(Way { root: root.clone(), folders: folders.to_owned(), name: name.to_owned() })
    }

    /// Opens the directory of a file, and makes it where it is missing.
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

/// Opens a file in a directory, or makes it.
pub(crate) fn open(dir: &File, name: &OsString, more: OFlags) -> Result<File, Undelivered> {
    let flags =
        OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(dir, name, flags | more, Mode::from(0o640))?);
    if is_file(&file.metadata()?) { Ok(file) } else { Err(Unfit::NoFile.into()) }
}

fn is_file(found: &fs::Metadata) -> bool {
    found.is_file() && found.nlink() == 1
}
