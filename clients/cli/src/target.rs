//! Where `--out` points: a file, or whatever else has that name.
//!
//! A file appears under its name only when it is complete; until then it has a temporary name in the same
//! directory. A pipe, a device and an open descriptor are written as they are, and never replaced.

pub(crate) mod descriptor;
mod naming;
mod place;

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::Failure;
use naming::Unplaced;
use place::Place;

pub(crate) const STANDARD: &str = "-";

/// What happens to a file or a block device that has the name already.
#[derive(Clone, Copy)]
enum Taken {
    /// It stays, and the command can not be told otherwise.
    Stays,
    StaysWithoutForce,
    IsReplaced,
}

/// The destination of the bytes. Its errors name it.
pub(crate) struct Target {
    /// As it was told.
    name: PathBuf,
    writer: BufWriter<File>,
    end: End,
}

/// What is left to do when everything is written.
enum End {
    /// A pipe, a device or an open descriptor: nothing.
    Stream,
    /// Syncs a block device.
    Block,
    /// A file in a directory that takes no other one. It is emptied by the first write.
    InPlace { emptied: bool },
    /// Gives a file its name.
    Name(Pending),
}

/// A file under a temporary name. It is deleted unless it gets its own.
struct Pending {
    temporary: PathBuf,
    name: PathBuf,
    taken: Taken,
    /// It is the only whole one.
    is_kept: bool,
}

impl Target {
    /// `mode` is for a new file. Only `force` replaces a file or overwrites a block device.
    pub(crate) fn open(name: &Path, mode: u32, force: bool) -> Result<Self, Failure> {
        let taken = if force { Taken::IsReplaced } else { Taken::StaysWithoutForce };
        Self::at(name, mode, taken).map_err(|error| Failure::local(unwritten(name, &error)))
    }

    /// For a command that never replaces anything.
    pub(crate) fn create(name: &Path, mode: u32) -> Result<Self, Failure> {
        Self::at(name, mode, Taken::Stays).map_err(|error| Failure::local(unwritten(name, &error)))
    }

    fn at(name: &Path, mode: u32, taken: Taken) -> io::Result<Self> {
        let place = if name.as_os_str() == STANDARD {
            Place::Descriptor(descriptor::STDOUT)
        } else {
            place::find(name)?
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
            // One device may have several names.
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

    /// Syncs what was written, and gives a file its name.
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

/// Writes a file that may be there already, and may hold what others signed: whole, or not at all.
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
        // Not made of the name, which may be as long as names can be.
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
                    io::Error::new(error.kind(), format!("{error}; the whole of it is in {whole}"))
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
        // After a rename it is gone.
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

    /// Another program may take the name meanwhile, which nobody was asked about.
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

/// Whether a directory refuses another file. The one that is there may be writable all the same: it is
/// mounted singly, or has other permissions.
fn takes_no_file(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

#[cfg(test)]
mod tests;
