//! The output folder: where each file is, and how to write one so that no secret is lost.

use std::fmt::Display;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cli::CliError;
use tempfile::NamedTempFile;
use zeroize::Zeroizing;

use crate::logging::print_stderr;

/// The entries of the folder that do not belong to a host or a release.
pub(super) const RESERVED_NAMES: [&str; 6] =
    ["secrets", "requests", "backup.pub", "ca.pem", "cluster-id", "env"];

#[derive(Debug)]
pub(super) struct Folder(pub(super) PathBuf);

/// A file for the folder of a host or a release.
#[derive(Debug)]
pub(super) struct GeneratedFile {
    pub(super) name: String,
    pub(super) bytes: Zeroizing<Vec<u8>>,
}

impl GeneratedFile {
    pub(super) fn new(name: &str, bytes: impl Into<Vec<u8>>) -> Self {
        Self { name: name.to_owned(), bytes: Zeroizing::new(bytes.into()) }
    }
}

impl Folder {
    /// Opens a folder that `setup generate` has written.
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let folder = Self(path.to_owned());
        if !folder.recipients().exists() {
            return Err(in_file(path, "--out must name the folder that `setup generate` wrote"));
        }
        Ok(folder)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(super) fn secret(&self, name: &str) -> PathBuf {
        self.0.join("secrets").join(name)
    }

    pub(super) fn token(&self, name: &str) -> PathBuf {
        self.secret(&format!("{name}.token"))
    }

    /// The public keys to which backups are encrypted.
    pub(super) fn recipients(&self) -> PathBuf {
        self.path("backup.pub")
    }

    /// The id of the cluster to which the saved tokens belong.
    pub(super) fn cluster_id(&self) -> PathBuf {
        self.path("cluster-id")
    }

    /// Returns `given`, and the operators' keys that are still in the folder.
    pub(super) fn operator_keys(&self, given: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
        let mut keys = list(&self.secret("operators"))?;
        keys.retain(|key| key.extension().is_some_and(|extension| extension == "pem"));
        Ok([&keys, given].concat())
    }
}

/// Lists a folder in order, without hidden files. A missing folder is empty.
pub(super) fn list(folder: &Path) -> Result<Vec<PathBuf>, CliError> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
    };
    let mut entries = entries.map_err(|error| in_file(folder, error))?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths: Vec<_> = entries.iter().map(fs::DirEntry::path).collect();
    paths.sort();
    Ok(paths)
}

pub(super) fn read(file: &Path) -> Result<Zeroizing<String>, CliError> {
    files::read_text(file).map_err(|error| CliError::local(format_args!("cannot read {error}")))
}

/// Creates a file that only its owner can read. It appears whole and synced, and never replaces another.
pub(super) fn create(file: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let written = write_beside(file, bytes).and_then(|new| Ok(new.persist_noclobber(file)?));
    written.and_then(|_| sync_parent(file)).map_err(|error| in_file(file, error))
}

/// Like [`create`], for a file that holds nothing irreplaceable.
pub(super) fn replace(file: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let written = write_beside(file, bytes).and_then(|new| Ok(new.persist(file)?));
    written.and_then(|_| sync_parent(file)).map_err(|error| in_file(file, error))
}

/// Deletes a file that holds nothing irreplaceable, if it exists.
pub(super) fn remove(file: &Path) -> Result<(), CliError> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(in_file(file, error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

pub(super) fn rename(from: &Path, to: &Path) -> Result<(), CliError> {
    fs::rename(from, to).and_then(|()| sync_parent(to)).map_err(|error| in_file(to, error))
}

/// Gives a secret that seems useless another name, in case it belongs to another cluster.
pub(super) fn move_aside(file: &Path) -> Result<(), CliError> {
    let mut names = (1..u32::MAX).map(|number| file.with_added_extension(format!("old-{number}")));
    let unused =
        names.find(|name| !name.exists()).ok_or_else(|| in_file(file, "too many copies"))?;
    rename(file, &unused)?;
    print_stderr(format_args!("moved {} to {}", file.display(), unused.display()));
    Ok(())
}

/// Creates a folder and its missing parents, for the owner only, and syncs their entries.
pub(super) fn create_folder(folder: &Path) -> io::Result<()> {
    if folder.as_os_str().is_empty() || folder.is_dir() {
        return Ok(());
    }
    folder.parent().map_or(Ok(()), create_folder)?;
    DirBuilder::new().mode(0o700).create(folder)?;
    sync_parent(folder)
}

fn write_beside(file: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    file.parent().map_or(Ok(()), create_folder)?;
    let mut new = NamedTempFile::new_in(file.with_file_name("."))?;
    new.write_all(bytes)?;
    new.as_file().sync_all()?;
    Ok(new)
}

fn sync_parent(file: &Path) -> io::Result<()> {
    File::open(file.with_file_name("."))?.sync_all()
}

pub(super) fn in_file(file: &Path, reason: impl Display) -> CliError {
    CliError::local(format_args!("{}: {reason}", file.display()))
}

/// Quotes text as one word of a POSIX shell.
pub(super) fn shell_word(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
