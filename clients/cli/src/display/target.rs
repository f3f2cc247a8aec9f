//! Writes to the destination of `--out`.
//!
//! A regular file is written under a temporary name in the same directory, and renamed when
//! complete. Pipes, devices and open file descriptors are written directly, and never replaced.

pub(crate) mod descriptor;
mod naming;
mod path_kind;

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::Failure;
use naming::Unplaced;
use path_kind::Place;

pub(crate) const STANDARD: &str = "-";

/// What to do if the output path is an existing file or block device.
#[derive(Clone, Copy)]
enum Taken {
    /// Never overwrite: the command has no `--force` option.
    Stays,
    StaysWithoutForce,
    IsReplaced,
}

/// An open output destination. Its errors include the path.
pub(crate) struct Target {
    /// The path as the user gave it.
    name: PathBuf,
    writer: BufWriter<File>,
    end: End,
}

/// The final step to perform after all output is written.
enum End {
    /// A pipe, character device or open descriptor needs no final step.
    Stream,
    /// Syncs a block device.
    Block,
    /// The file is overwritten in place because its directory is not writable. The first write
    /// truncates it.
    InPlace { emptied: bool },
    /// Renames the temporary file to its final name.
    Name(Pending),
}

/// An output file under a temporary name. It is deleted on drop unless it was renamed.
struct Pending {
    temporary: PathBuf,
    name: PathBuf,
    taken: Taken,
    /// Whether to keep the temporary file, because it is the only complete copy of the output.
    is_kept: bool,
}

impl Target {
    /// Opens the output. `mode` applies to a new file. Overwriting a file or block device requires
    /// `force`.
    pub(crate) fn open(name: &Path, mode: u32, force: bool) -> Result<Self, Failure> {
        let taken = if force { Taken::IsReplaced } else { Taken::StaysWithoutForce };
        Self::at(name, mode, taken).map_err(|error| Failure::local(unwritten(name, &error)))
    }

    /// Opens the output for a command that never overwrites anything.
    pub(crate) fn create(name: &Path, mode: u32) -> Result<Self, Failure> {
        Self::at(name, mode, Taken::Stays).map_err(|error| Failure::local(unwritten(name, &error)))
    }

    fn at(name: &Path, mode: u32, taken: Taken) -> io::Result<Self> {
        let place = if name.as_os_str() == STANDARD {
            Place::Descriptor(descriptor::STDOUT)
        } else {
            path_kind::find(name)?
        };
        let (file, end) = match place {
            Place::Descriptor(number) => (descriptor::duplicate(number)?, End::Stream),
            Place::Stream(path) => (OpenOptions::new().write(true).open(path)?, End::Stream),
            Place::Block(_) if !taken.is_replaced() => {
                return Err(taken.refusal("it is a block device", "overwrites"));
            }
            Place::Block(path) => (OpenOptions::new().write(true).open(path)?, End::Block),
            Place::File(_) if !taken.is_replaced() => {
                return Err(taken.refusal("the file exists", "replaces"));
            }
            Place::File(path) => match Pending::begin(&path, mode, taken) {
                Ok((file, pending)) => (file, End::Name(pending)),
                Err(error) if takes_no_file(&error) => {
                    let file = OpenOptions::new().write(true).open(path)?;
                    naming::narrow(&file, mode)?;
                    (file, End::InPlace { emptied: false })
                }
                Err(error) => return Err(error),
            },
            Place::Free(path) => {
                let (file, pending) = Pending::begin(&path, mode, taken.of_a_free_name())?;
                (file, End::Name(pending))
            }
        };
        Ok(Self { name: name.to_path_buf(), writer: BufWriter::new(file), end })
    }

    pub(crate) fn is_terminal(&self) -> bool {
        self.writer.get_ref().is_terminal()
    }

    /// Whether writing destroys what is still to be read from `source`.
    pub(crate) fn destroys(&self, source: &fs::Metadata) -> bool {
        let Ok(own) = self.writer.get_ref().metadata() else { return false };
        match self.end {
            End::InPlace { .. } => (own.dev(), own.ino()) == (source.dev(), source.ino()),
            // Compare device numbers, because one device may have several paths.
            End::Block => source.file_type().is_block_device() && own.rdev() == source.rdev(),
            End::Stream | End::Name(_) => false,
        }
    }

    /// The file to delete when the process ends early.
    pub(crate) fn temporary(&self) -> Option<&Path> {
        match &self.end {
            End::Name(pending) => Some(&pending.temporary),
            End::Stream | End::Block | End::InPlace { .. } => None,
        }
    }

    /// Syncs the output and, for a regular file, renames it to its final name.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        let file = self.writer.get_ref();
        let finished = match &mut self.end {
            End::Stream => Ok(()),
            End::Block | End::InPlace { emptied: true } => file.sync_all(),
            End::InPlace { emptied: false } => file.set_len(0).and_then(|()| file.sync_all()),
            End::Name(pending) => file.sync_all().and_then(|()| pending.finish()),
        };
        finished.map_err(|error| self.named(&error))
    }

    fn named(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), unwritten(&self.name, error))
    }
}

/// Creates or atomically replaces a file, so that a failure cannot lose signatures already
/// collected in it.
pub(crate) fn replace(name: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let mode = fs::metadata(name).map_or(0o666, |before| before.mode() & 0o777);
    let mut target = Target::open(name, mode, true)?;
    target.write_all(bytes).and_then(|()| target.finish()).map_err(Failure::local)
}

impl Write for Target {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let emptied = match &mut self.end {
            End::InPlace { emptied } if !*emptied => {
                *emptied = true;
                self.writer.get_ref().set_len(0)
            }
            End::InPlace { .. } | End::Stream | End::Block | End::Name(_) => Ok(()),
        };
        let written = emptied.and_then(|()| self.writer.write(bytes));
        written.map_err(|error| self.named(&error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush().map_err(|error| self.named(&error))
    }
}

impl Pending {
    fn begin(name: &Path, mode: u32, taken: Taken) -> io::Result<(File, Self)> {
        let mut random = [0; 8];
        crypto::random(&mut random).map_err(io::Error::other)?;
        // Do not derive the temporary name from the final one, which may already have the maximum
        // length.
        let hidden = format!(".strongroom-{}.tmp", hex::encode(random));
        let temporary = name.with_file_name(hidden);
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
        Ok((file, Self { temporary, name: name.to_path_buf(), taken, is_kept: false }))
    }

    fn finish(&mut self) -> io::Result<()> {
        if self.taken.is_replaced() {
            naming::replace(&self.temporary, &self.name).map_err(|unplaced| match unplaced {
                Unplaced::Before(error) => error,
                Unplaced::Half(error) => {
                    self.is_kept = true;
                    let whole = self.temporary.display();
                    io::Error::new(
                        error.kind(),
                        format!("{error}; the complete output is in {whole}"),
                    )
                }
            })
        } else {
            naming::name(&self.temporary, &self.name).map_err(|error| {
                let is_taken = error.kind() == io::ErrorKind::AlreadyExists;
                if is_taken { self.taken.refusal("the file exists", "replaces") } else { error }
            })
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        // Removal fails harmlessly if the file was already renamed.
        if !self.is_kept {
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

fn unwritten(name: &Path, error: &io::Error) -> String {
    if name.as_os_str() == STANDARD {
        format!("cannot write to stdout: {error}")
    } else {
        format!("cannot write {}: {error}", name.display())
    }
}

impl Taken {
    fn is_replaced(self) -> bool {
        matches!(self, Self::IsReplaced)
    }

    /// Returns the policy for a path that does not exist yet. `--force` does not cover a file that
    /// another program creates in the meantime.
    fn of_a_free_name(self) -> Self {
        if self.is_replaced() { Self::StaysWithoutForce } else { self }
    }

    fn refusal(self, why: &str, would: &str) -> io::Error {
        let advice = match self {
            Self::Stays => String::new(),
            Self::StaysWithoutForce | Self::IsReplaced => format!("; --force {would} it"),
        };
        io::Error::new(io::ErrorKind::AlreadyExists, format!("{why}{advice}"))
    }
}

/// Returns whether the error means that the directory is not writable. An existing file in it may
/// still be, through a bind mount or its own permissions.
fn takes_no_file(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

#[cfg(test)]
mod tests;
