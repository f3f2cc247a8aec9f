//! Writes to the destination of `--out`.
//!
//! A regular file is written under a temporary name in the same directory, and renamed when
//! complete. Pipes, devices and open file descriptors are written directly, and never replaced.

pub(crate) mod descriptor;
mod naming;
mod path_kind;

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{XattrFlags, fremovexattr, fsetxattr, getxattr};
use rustix::io::Errno;

use crate::CliError;
use naming::ReplaceError;
use path_kind::PathKind;

pub(crate) const STDIO_PATH: &str = "-";
const ACL_ATTRIBUTE: &str = "system.posix_acl_access";
const ACL_BYTES_MAX: usize = 64 << 10;

/// What to do if the output path is an existing file or block device.
#[derive(Clone, Copy)]
enum OverwritePolicy {
    /// Never overwrite: the command has no `--force` option.
    Never,
    RequiresForce,
    Always,
    /// Like `Always`, but a file that is overwritten in place keeps its mode.
    KeepingAccess,
}

/// An open output destination. Its errors include the path.
pub(crate) struct OutputTarget {
    /// The path as the user gave it.
    name: PathBuf,
    writer: BufWriter<File>,
    end: FinishStep,
}

/// The final step to perform after all output is written.
enum FinishStep {
    /// A pipe, character device or open descriptor needs no final step.
    Stream,
    /// Syncs a block device.
    Block,
    /// The file is overwritten in place because its directory is not writable. The first write
    /// truncates it.
    InPlace { emptied: bool },
    /// Renames the temporary file to its final name.
    Rename(TemporaryOutput),
}

/// An output file under a temporary name. It is deleted on drop unless it was renamed.
struct TemporaryOutput {
    temporary: PathBuf,
    name: PathBuf,
    overwrite: OverwritePolicy,
    /// Whether to keep the temporary file, because it is the only complete copy of the output.
    is_kept: bool,
}

impl OutputTarget {
    /// Opens the output. `mode` applies to a new file. Overwriting a file or block device requires
    /// `force`.
    pub(crate) fn open(name: &Path, mode: u32, force: bool) -> Result<Self, CliError> {
        let overwrite =
            if force { OverwritePolicy::Always } else { OverwritePolicy::RequiresForce };
        Self::open_with(name, mode, overwrite)
            .map_err(|error| CliError::local(write_error(name, &error)))
    }

    /// Opens the output for a command that never overwrites anything.
    pub(crate) fn create(name: &Path, mode: u32) -> Result<Self, CliError> {
        Self::open_with(name, mode, OverwritePolicy::Never)
            .map_err(|error| CliError::local(write_error(name, &error)))
    }

    /// Opens the replacement of a file, with the same owner, group, mode and ACL, so that its readers keep
    /// their access.
    pub(crate) fn replace_keeping_access(name: &Path) -> Result<Self, CliError> {
        let open = || {
            let old = fs::metadata(name)?;
            // Only the caller may open the temporary file until it has the right group and ACL.
            let target = Self::open_with(name, 0o600, OverwritePolicy::KeepingAccess)?;
            if let FinishStep::Rename(_) = target.end {
                let file = target.writer.get_ref();
                let mut owned = fchown(file, Some(old.uid()), Some(old.gid()));
                // A group without permissions does not have to be kept.
                if old.mode() & 0o070 == 0 {
                    owned = owned.or_else(|_| fchown(file, Some(old.uid()), None));
                }
                owned.map_err(|error| {
                    io::Error::new(
                        error.kind(),
                        format!("its owner and group cannot be kept: {error}"),
                    )
                })?;
                file.set_permissions(old.permissions())?;
                copy_acl(name, file)?;
            }
            Ok(target)
        };
        open().map_err(|error| CliError::local(write_error(name, &error)))
    }

    fn open_with(name: &Path, mode: u32, overwrite: OverwritePolicy) -> io::Result<Self> {
        let kind = if name.as_os_str() == STDIO_PATH {
            PathKind::Descriptor(descriptor::STDOUT)
        } else {
            path_kind::find(name)?
        };
        let (file, end) = match kind {
            PathKind::Descriptor(number) => (descriptor::duplicate(number)?, FinishStep::Stream),
            PathKind::Stream(path) => {
                (OpenOptions::new().write(true).open(path)?, FinishStep::Stream)
            }
            PathKind::Block(_) if !overwrite.allows_overwrite() => {
                return Err(overwrite.exists_error("it is a block device", "overwrites"));
            }
            PathKind::Block(path) => {
                (OpenOptions::new().write(true).open(path)?, FinishStep::Block)
            }
            PathKind::File(_) if !overwrite.allows_overwrite() => {
                return Err(overwrite.exists_error("the file exists", "replaces"));
            }
            PathKind::File(path) => match TemporaryOutput::begin(&path, mode, overwrite) {
                Ok((file, pending)) => (file, FinishStep::Rename(pending)),
                Err(error) if is_unwritable_directory(&error) => {
                    let file = OpenOptions::new().write(true).open(path)?;
                    if !matches!(overwrite, OverwritePolicy::KeepingAccess) {
                        naming::restrict_permissions(&file, mode)?;
                    }
                    (file, FinishStep::InPlace { emptied: false })
                }
                Err(error) => return Err(error),
            },
            PathKind::Missing(path) => {
                let (file, pending) =
                    TemporaryOutput::begin(&path, mode, overwrite.for_new_path())?;
                (file, FinishStep::Rename(pending))
            }
        };
        Ok(Self { name: name.to_path_buf(), writer: BufWriter::new(file), end })
    }

    pub(crate) fn is_terminal(&self) -> bool {
        self.writer.get_ref().is_terminal()
    }

    /// Returns whether this output overwrites the input file or device `source` before it has been
    /// read.
    pub(crate) fn overwrites_input(&self, source: &fs::Metadata) -> bool {
        let Ok(own) = self.writer.get_ref().metadata() else { return false };
        match self.end {
            FinishStep::InPlace { .. } => (own.dev(), own.ino()) == (source.dev(), source.ino()),
            // Compare device numbers, because one device may have several paths.
            FinishStep::Block => {
                source.file_type().is_block_device() && own.rdev() == source.rdev()
            }
            FinishStep::Stream | FinishStep::Rename(_) => false,
        }
    }

    /// Returns the temporary file, which must be deleted if the process is interrupted.
    pub(crate) fn temporary(&self) -> Option<&Path> {
        match &self.end {
            FinishStep::Rename(pending) => Some(&pending.temporary),
            FinishStep::Stream | FinishStep::Block | FinishStep::InPlace { .. } => None,
        }
    }

    /// Syncs the output and, for a regular file, renames it to its final name.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        let file = self.writer.get_ref();
        let finished = match &mut self.end {
            FinishStep::Stream => Ok(()),
            FinishStep::Block | FinishStep::InPlace { emptied: true } => file.sync_all(),
            FinishStep::InPlace { emptied: false } => {
                file.set_len(0).and_then(|()| file.sync_all())
            }
            FinishStep::Rename(pending) => file.sync_all().and_then(|()| pending.finish()),
        };
        finished.map_err(|error| self.with_path(&error))
    }

    fn with_path(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), write_error(&self.name, error))
    }
}

/// Creates or atomically replaces a file. It is used for files in which operators collect
/// signatures, where a failed write must not destroy the earlier ones.
pub(crate) fn replace(name: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let mode = fs::metadata(name).map_or(0o666, |before| before.mode() & 0o777);
    let mut target = OutputTarget::open(name, mode, true)?;
    target.write_all(bytes).and_then(|()| target.finish()).map_err(CliError::local)
}

impl Write for OutputTarget {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let emptied = match &mut self.end {
            FinishStep::InPlace { emptied } if !*emptied => {
                *emptied = true;
                self.writer.get_ref().set_len(0)
            }
            FinishStep::InPlace { .. }
            | FinishStep::Stream
            | FinishStep::Block
            | FinishStep::Rename(_) => Ok(()),
        };
        let written = emptied.and_then(|()| self.writer.write(bytes));
        written.map_err(|error| self.with_path(&error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush().map_err(|error| self.with_path(&error))
    }
}

impl TemporaryOutput {
    fn begin(name: &Path, mode: u32, overwrite: OverwritePolicy) -> io::Result<(File, Self)> {
        let mut random = [0; 8];
        crypto::random(&mut random).map_err(io::Error::other)?;
        // Do not derive the temporary name from the final one, which may already have the maximum
        // length.
        let hidden = format!(".strongroom-{}.tmp", hex::encode(random));
        let temporary = name.with_file_name(hidden);
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
        Ok((file, Self { temporary, name: name.to_path_buf(), overwrite, is_kept: false }))
    }

    fn finish(&mut self) -> io::Result<()> {
        if self.overwrite.allows_overwrite() {
            naming::replace(&self.temporary, &self.name).map_err(|failure| match failure {
                ReplaceError::Unchanged(error) => error,
                ReplaceError::PartiallyWritten(error) => {
                    self.is_kept = true;
                    let whole = self.temporary.display();
                    io::Error::new(
                        error.kind(),
                        format!("{error}; the complete output is in {whole}"),
                    )
                }
            })
        } else {
            naming::rename_new(&self.temporary, &self.name).map_err(|error| {
                let is_taken = error.kind() == io::ErrorKind::AlreadyExists;
                if is_taken {
                    self.overwrite.exists_error("the file exists", "replaces")
                } else {
                    error
                }
            })
        }
    }
}

impl Drop for TemporaryOutput {
    fn drop(&mut self) {
        // Removal fails harmlessly if the file was already renamed.
        if !self.is_kept {
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

/// Gives `to` the POSIX ACL of `from`. If `from` has none, this removes the one that `to` may have
/// inherited from its directory, which would give more users access.
fn copy_acl(from: &Path, to: &File) -> io::Result<()> {
    let mut acl = vec![0; ACL_BYTES_MAX];
    let length = match getxattr(from, ACL_ATTRIBUTE, &mut acl[..]) {
        Ok(length) => length,
        Err(Errno::NODATA | Errno::NOTSUP) => {
            return match fremovexattr(to, ACL_ATTRIBUTE) {
                Ok(()) | Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
                Err(error) => Err(error.into()),
            };
        }
        Err(error) => return Err(error.into()),
    };
    Ok(fsetxattr(to, ACL_ATTRIBUTE, &acl[..length], XattrFlags::empty())?)
}

fn write_error(name: &Path, error: &io::Error) -> String {
    if name.as_os_str() == STDIO_PATH {
        format!("cannot write to stdout: {error}")
    } else {
        format!("cannot write {}: {error}", name.display())
    }
}

impl OverwritePolicy {
    fn allows_overwrite(self) -> bool {
        matches!(self, Self::Always | Self::KeepingAccess)
    }

    /// Returns the overwrite rule to use when the output path did not exist at the start. If
    /// another program creates a file there while this command runs, that file is not overwritten,
    /// even with `--force`.
    fn for_new_path(self) -> Self {
        if self.allows_overwrite() { Self::RequiresForce } else { self }
    }

    fn exists_error(self, reason: &str, action: &str) -> io::Error {
        let advice = match self {
            Self::Never | Self::KeepingAccess => String::new(),
            Self::RequiresForce | Self::Always => format!("; --force {action} it"),
        };
        io::Error::new(io::ErrorKind::AlreadyExists, format!("{reason}{advice}"))
    }
}

/// Returns whether an error from creating a file means that its directory is not writable. An
/// existing file in that directory may still be writable, because of a bind mount or its own
/// permissions.
fn is_unwritable_directory(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

#[cfg(test)]
mod tests;
