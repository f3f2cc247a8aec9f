//! How a complete file gets its name.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};

type Way = fn(&Path, &Path) -> io::Result<()>;

/// The first that the file system knows is taken: network shares have no such rename, memory sticks no
/// hard links.
pub(super) const WAYS: [Way; 3] = [rename_to_free, link, rename_after_a_look];

/// Gives a file a name that no other file has.
pub(super) fn name(temporary: &Path, name: &Path) -> io::Result<()> {
    by(&WAYS, temporary, name)
}

pub(super) fn by(ways: &[Way], temporary: &Path, name: &Path) -> io::Result<()> {
    let mut outcome = Err(io::ErrorKind::Unsupported.into());
    for way in ways {
        outcome = way(temporary, name);
        if !outcome.as_ref().is_err_and(may_be_unknown) {
            break;
        }
    }
    outcome
}

/// Why a file did not get into the place of another one.
#[derive(Debug)]
pub(super) enum Unplaced {
    /// The other one is as it was.
    Before(io::Error),
    /// The other one may be half written.
    Half(io::Error),
}

/// Puts a file in the place of another one. One that is mounted singly keeps its place and gets the bytes.
pub(super) fn replace(temporary: &Path, name: &Path) -> Result<(), Unplaced> {
    match fs::rename(temporary, name) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => overwrite(temporary, name),
        renamed => renamed.map_err(Unplaced::Before),
    }
}

pub(super) fn overwrite(temporary: &Path, name: &Path) -> Result<(), Unplaced> {
    let open = || {
        let from = File::open(temporary)?;
        let to = OpenOptions::new().write(true).open(name)?;
        narrow(&to, from.metadata()?.mode())?;
        Ok((from, to))
    };
    let (mut from, mut to) = open().map_err(Unplaced::Before)?;
    let copied = to.set_len(0).and_then(|()| io::copy(&mut from, &mut to));
    copied.and_then(|_| to.sync_all()).map_err(Unplaced::Half)
}

/// Takes a file from those who may not read what is written to it now.
pub(super) fn narrow(file: &File, mode: u32) -> io::Result<()> {
    const OTHERS: u32 = 0o077;
    let before = file.metadata()?.mode();
    if before & OTHERS & !mode == 0 {
        return Ok(());
    }
    let narrowed =
        file.set_permissions(fs::Permissions::from_mode(before & 0o7777 & (mode | !OTHERS)));
    narrowed.map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("others may read it, and its permissions stay: {error}"),
        )
    })
}

/// Whether another way may succeed. Where it was a real refusal, the last way is refused too.
fn may_be_unknown(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, TooManyLinks, Unsupported};
    [InvalidInput, PermissionDenied, TooManyLinks, Unsupported].contains(&error.kind())
}

fn rename_to_free(temporary: &Path, name: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, temporary, CWD, name, RenameFlags::NOREPLACE)?)
}

fn link(temporary: &Path, name: &Path) -> io::Result<()> {
    fs::hard_link(temporary, name)
}

/// Replaces a file that appears between the two steps: nothing better is left.
fn rename_after_a_look(temporary: &Path, name: &Path) -> io::Result<()> {
    if name.symlink_metadata().is_ok() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    fs::rename(temporary, name)
}
