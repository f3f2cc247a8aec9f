//! Reads and writes the secret share files of a recovery kit.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crypto::kit::{KitPrivate, KitShare};
use zeroize::Zeroizing;

use crate::Failure;

/// Restores a kit from share files.
pub fn combine(files: impl IntoIterator<Item = impl AsRef<Path>>) -> Result<KitPrivate, Failure> {
    let shares = files
        .into_iter()
        .map(|file| {
            let file = file.as_ref();
            let text = read(file)?;
            KitShare::parse(&text).map_err(|error| Failure::at(file, error))
        })
        .collect::<Result<Vec<_>, _>>()?;
    KitPrivate::combine(&shares).map_err(Failure::local)
}

pub(super) fn hex_id(kit: &KitPrivate) -> String {
    hex::encode(kit.id())
}

pub(crate) fn read(file: &Path) -> Result<Zeroizing<String>, Failure> {
    files::read_text(file).map_err(Failure::unread)
}

/// Writes a new file that only its owner can read. Never replaces a file.
pub(crate) fn write(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let mut options = OpenOptions::new();
    let opened = options.write(true).create_new(true).mode(0o600).open(file);
    let written = opened.and_then(|mut opened| {
        opened.write_all(bytes)?;
        opened.sync_all()
    });
    written.map_err(|error| Failure::at(file, error))
}
