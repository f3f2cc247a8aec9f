//! Reads user-supplied files: PINs, tokens, keys, certificates, recipients and configuration.
//!
//! Editors and mail programs often alter such files. Harmless changes are tolerated: byte-order
//! marks, Windows line endings and trailing whitespace. Anything else is rejected with the cause
//! and a command that fixes it. This crate does not interpret the contents.
#![forbid(unsafe_code)]

mod error;
mod foreign;
mod lines;
pub mod pem;
mod text;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

pub use error::{FileErrorKind, FileReadError};
pub use foreign::ForeignFormat;
pub use lines::{entries, single, word};
pub use text::{decode_text, require_utf8};

/// The largest file that is read. Without a limit, a wrong path such as `/dev/zero` would exhaust
/// memory.
pub const BYTES_MAX: u64 = 16 << 20;

/// Reads a whole file. For `/dev/stdin`, reads the already open standard input.
pub fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileReadError> {
    read_up_to(path, BYTES_MAX)
}

fn read_up_to(path: &Path, max: u64) -> Result<Zeroizing<Vec<u8>>, FileReadError> {
    let read_all = || -> Result<_, FileErrorKind> {
        // Under `sudo -u`, standard input belongs to another user, so reopening it would fail.
        if path == Path::new("/dev/stdin") {
            return read_limited(io::stdin(), max);
        }
        let file = File::open(path)?;
        if file.metadata()?.is_dir() {
            return Err(FileErrorKind::Directory);
        }
        read_limited(file, max)
    };
    read_all().map_err(|cause| cause.with_path(path))
}

/// Reads a file and decodes it with [`decode_text`].
pub fn read_text(path: &Path) -> Result<Zeroizing<String>, FileReadError> {
    decode_text(&read(path)?).map_err(|cause| cause.with_path(path))
}

/// Like [`read_text`], for a list that grows with a cluster's state. It may have 1 GiB.
pub fn read_long_text(path: &Path) -> Result<Zeroizing<String>, FileReadError> {
    decode_text(&read_up_to(path, 64 * BYTES_MAX)?).map_err(|cause| cause.with_path(path))
}

fn read_limited(source: impl Read, max: u64) -> Result<Zeroizing<Vec<u8>>, FileErrorKind> {
    // Preallocate enough for ordinary files, because reallocation leaves copies of secrets in
    // memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(64 << 10));
    source.take(max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max { Err(FileErrorKind::TooLong { max }) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_errors_include_the_path() {
        let directory = tempfile::tempdir().unwrap();
        let [long, missing] = ["long", "missing"].map(|name| directory.path().join(name));
        File::create(&long).unwrap().set_len(BYTES_MAX + 1).unwrap();
        for (path, cause) in [
            (directory.path(), "it is a directory"),
            (missing.as_path(), "No such file"),
            (long.as_path(), "it is longer than 16 MiB"),
        ] {
            let error = read(path).unwrap_err().to_string();
            assert!(error.starts_with(&path.display().to_string()), "{error}");
            assert!(error.contains(cause), "{error}");
        }
    }
}
