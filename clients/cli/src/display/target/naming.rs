//! Moves a completed temporary file to its final path.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};

type RenameMethod = fn(&Path, &Path) -> io::Result<()>;

/// Ways to rename without overwriting, tried in order. Network shares lack `RENAME_NOREPLACE`, and
/// USB drives often lack hard links.
pub(super) const RENAME_METHODS: [RenameMethod; 3] = [rename_to_free, link, check_then_rename];

/// Moves `temporary` to `name`, failing if that path exists.
pub(super) fn rename_new(temporary: &Path, name: &Path) -> io::Result<()> {
    try_methods(&RENAME_METHODS, temporary, name)
}

pub(super) fn try_methods(
    methods: &[RenameMethod],
    temporary: &Path,
    name: &Path,
) -> io::Result<()> {
    let mut outcome = Err(io::ErrorKind::Unsupported.into());
    for method in methods {
        outcome = method(temporary, name);
        if !outcome.as_ref().is_err_and(may_be_unsupported) {
            break;
        }
    }
    outcome
}

/// An error from replacing an existing file.
#[derive(Debug)]
pub(super) enum ReplaceError {
    /// The existing file is unchanged.
    Unchanged(io::Error),
    /// The existing file may be partially overwritten.
    PartiallyWritten(io::Error),
}

/// Replaces `name` with `temporary`. A bind-mounted file cannot be renamed over, so it is
/// overwritten in place.
pub(super) fn replace(temporary: &Path, name: &Path) -> Result<(), ReplaceError> {
    match fs::rename(temporary, name) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => overwrite(temporary, name),
        renamed => renamed.map_err(ReplaceError::Unchanged),
    }
}

pub(super) fn overwrite(temporary: &Path, name: &Path) -> Result<(), ReplaceError> {
    let open = || {
        let from = File::open(temporary)?;
        let to = OpenOptions::new().write(true).open(name)?;
        restrict_permissions(&to, from.metadata()?.mode())?;
        Ok((from, to))
    };
    let (mut from, mut to) = open().map_err(ReplaceError::Unchanged)?;
    let copied = to.set_len(0).and_then(|()| io::copy(&mut from, &mut to));
    copied.and_then(|_| to.sync_all()).map_err(ReplaceError::PartiallyWritten)
}

/// Removes the group and other permissions that `mode` does not grant, before an existing file is
/// overwritten.
pub(super) fn restrict_permissions(file: &File, mode: u32) -> io::Result<()> {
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
            format!("others may read it, and its permissions cannot be restricted: {error}"),
        )
    })
}

/// Returns whether an error may mean that the file system does not support one way of renaming, so
/// that the next way should be tried. "Permission denied" counts too: if access really is denied,
/// the last attempt reports it.
fn may_be_unsupported(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, TooManyLinks, Unsupported};
    [InvalidInput, PermissionDenied, TooManyLinks, Unsupported].contains(&error.kind())
}

fn rename_to_free(temporary: &Path, name: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, temporary, CWD, name, RenameFlags::NOREPLACE)?)
}

fn link(temporary: &Path, name: &Path) -> io::Result<()> {
    fs::hard_link(temporary, name)
}

/// The last resort: checks that `name` is free, then renames. A file created between the two steps
/// is overwritten.
fn check_then_rename(temporary: &Path, name: &Path) -> io::Result<()> {
    if name.symlink_metadata().is_ok() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    fs::rename(temporary, name)
}
