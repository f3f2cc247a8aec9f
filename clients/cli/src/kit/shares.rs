//! Reads and writes the secret share files of a recovery kit.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crypto::kit::{KitPrivateKey, KitShare};
use zeroize::Zeroizing;

use crate::CliError;

/// Reconstructs a recovery kit's private key from files that hold its secret shares.
pub fn combine(
    files: impl IntoIterator<Item = impl AsRef<Path>>,
) -> Result<KitPrivateKey, CliError> {
    let shares = files
        .into_iter()
        .map(|file| {
            let file = file.as_ref();
            let text = read(file)?;
            KitShare::parse(&text).map_err(|error| CliError::in_file(file, error))
        })
        .collect::<Result<Vec<_>, _>>()?;
    KitPrivateKey::combine(&shares).map_err(CliError::local)
}

pub(super) fn hex_id(kit: &KitPrivateKey) -> String {
    hex::encode(kit.id())
}

pub(crate) fn read(file: &Path) -> Result<Zeroizing<String>, CliError> {
    files::read_text(file).map_err(CliError::unreadable)
}

/// Writes a new file that only its owner can read. Never replaces a file.
pub(crate) fn write(file: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let mut options = OpenOptions::new();
    let opened = options.write(true).create_new(true).mode(0o600).open(file);
    let written = opened.and_then(|mut opened| {
        opened.write_all(bytes)?;
        opened.sync_all()
    });
    written.map_err(|error| CliError::in_file(file, error))
}
