//! Atomic file replacement that is safe against power loss.
//!
//! Unlike the code that writes `--out` files, it never falls back to overwriting in place, because
//! the file being re-encrypted may be the only copy of its data.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

const PREFIX: &str = ".strongroom-";
const SUFFIX: &str = ".tmp";

/// A temporary file that replaces the original on `finish`, and is deleted if dropped earlier.
pub(super) struct FileReplacement {
    pub(super) writer: BufWriter<File>,
    temporary: PathBuf,
    name: PathBuf,
    before: Metadata,
}

/// Returns whether `name` is one of our temporary files, either in use or left by a killed process.
pub(super) fn is_temporary(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX))
}

impl FileReplacement {
    /// Starts replacing `path`. `before` is the file's metadata from before it was read, used to
    /// detect concurrent changes.
    pub(super) fn begin(path: &Path, before: Metadata) -> io::Result<Self> {
        if before.nlink() > 1 {
            let links = before.nlink();
            return Err(io::Error::other(format!(
                "it has {links} hard links, and the others would keep the old content"
            )));
        }
        let name = fs::canonicalize(path)?;
        let mut random = [0; 8];
        crypto::random(&mut random).map_err(io::Error::other)?;
        let temporary = name.with_file_name(format!("{PREFIX}{}{SUFFIX}", hex::encode(random)));
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary);
        let writer = BufWriter::new(
            file.map_err(with_context("cannot create a temporary file in its directory"))?,
        );
        let replacement = Self { writer, temporary, name, before };
        replacement.inherit().map_err(with_context("cannot preserve its owner and mode"))?;
        Ok(replacement)
    }

    fn inherit(&self) -> io::Result<()> {
        let file = self.writer.get_ref();
        let before = &self.before;
        let own = file.metadata()?;
        if (own.uid(), own.gid()) != (before.uid(), before.gid()) {
            fchown(file, Some(before.uid()), Some(before.gid()))?;
        }
        if own.mode() == before.mode() {
            Ok(())
        } else {
            file.set_permissions(before.permissions())
        }
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.writer.flush()?;
        self.writer.get_ref().sync_all()?;
        let mark = |it: &Metadata| (it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec());
        if mark(&fs::metadata(&self.name)?) != mark(&self.before) {
            return Err(changed());
        }
        fs::rename(&self.temporary, &self.name)?;
        // Sync the directory to make the rename durable. The user may destroy the old key version
        // next, and if a crash then brought back the old file, it could no longer be decrypted.
        File::open(self.name.with_file_name("."))?.sync_all()
    }
}

impl Drop for FileReplacement {
    fn drop(&mut self) {
        // This fails harmlessly if the temporary file was already renamed.
        let _ = fs::remove_file(&self.temporary);
    }
}

pub(super) fn changed() -> io::Error {
    io::Error::other("another program changed the file during re-encryption")
}

fn with_context(description: &'static str) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{description}: {error}"))
}
