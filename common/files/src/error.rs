//! Errors from reading user-supplied files.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::foreign::ForeignFormat;

/// Why a file was rejected. Messages never include its contents. `FILE` in a suggested command is a
/// placeholder for the path.
#[derive(Debug, Error)]
pub enum FileErrorKind {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("it is a directory")]
    Directory,
    #[error("it is longer than {} MiB", max >> 20)]
    TooLong { max: u64 },
    #[error("it is empty")]
    Empty,
    #[error("it is UTF-16 text: convert it with `iconv -f UTF-16 -t UTF-8 FILE`")]
    Utf16,
    #[error(
        "it must be text in UTF-8, or in UTF-16 with a byte-order mark, but line {line} is not"
    )]
    NotText { line: usize },
    #[error("it has {0} words, and one is expected")]
    TooManyWords(usize),
    #[error("it has several different {0}: put each in a file of its own")]
    Several(&'static str),
    #[error("it has no {wanted} in PEM{}", describe_found_labels(found))]
    MissingSection { wanted: &'static str, found: Vec<String> },
    #[error("it has {found}: convert it with `{command}`")]
    Convertible { found: &'static str, command: &'static str },
    #[error(transparent)]
    Foreign(#[from] ForeignFormat),
    #[error("its section {0:?} is not valid base64")]
    Base64(String),
    #[error("its section {0:?} has no end: a part of the file is missing")]
    Truncated(String),
    #[error("it is binary, not PEM: convert it with `{0}`")]
    Binary(&'static str),
    #[error(
        "the private key in it is encrypted: decrypt it with `openssl pkey -in FILE -out PLAIN`"
    )]
    Encrypted,
    #[error(
        "the private key is in OpenSSH format: convert an RSA or ECDSA key in place with \
         `ssh-keygen -p -m PEM -f FILE`; for Ed25519, generate a new key with `openssl genpkey \
         -algorithm ed25519`"
    )]
    OpenSsh,
}

impl FileErrorKind {
    /// Adds the file's path to the error.
    pub fn with_path(self, path: &Path) -> FileReadError {
        FileReadError { path: path.to_path_buf(), kind: self }
    }
}

/// An error from reading a file, with the file's path.
#[derive(Debug, Error)]
#[error("{}: {kind}", path.display())]
pub struct FileReadError {
    pub path: PathBuf,
    pub kind: FileErrorKind,
}

fn describe_found_labels(labels: &[String]) -> String {
    if labels.is_empty() { String::new() } else { format!(", but {}", labels.join(", ")) }
}
