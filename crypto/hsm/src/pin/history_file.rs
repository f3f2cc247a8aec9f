//! Stores a token's history of PIN attempts in one disk sector. The file stays locked from before a
//! login until its outcome is written.
//!
//! ```text
//! magic "SRTRIES" | format u8 = 1 | `PinHistory` in postcard | zeros | SHA-256 of all before it
//! ```
//!
//! The sector is overwritten in place. This works on a full disk, and leaves no old copy with the
//! fingerprint of a PIN that turned out to be correct.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use crypto::sha256;

use super::history::{PinHistory, Salt};

const MAGIC: &[u8; 8] = b"SRTRIES\x01";
const SECTOR_LEN: usize = 512;
const DIGEST_OFFSET: usize = SECTOR_LEN - 32;

pub(super) struct PinHistoryFile {
    file: File,
    path: PathBuf,
}

impl PinHistoryFile {
    /// Opens and locks the history file, waiting while another process logs in to the same token.
    pub(super) fn lock(directory: &Path, label: &str, serial: &str) -> io::Result<Self> {
        if !directory.exists() {
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            chown_to_directory_owner(directory.parent(), &File::open(directory)?)?;
        }
        let path = directory.join(name(label, serial));
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)?;
        file.lock()?;
        if file.metadata()?.len() == 0 {
            chown_to_directory_owner(Some(directory), &file)?;
            File::open(directory)?.sync_all()?;
        }
        Ok(Self { file, path })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn read(&self) -> io::Result<PinHistory> {
        let mut sector = [0; SECTOR_LEN];
        let length = self.file.read_at(&mut sector, 0)?;
        // Treat an empty or all-zero file as a new PIN history. A crash just after the file was
        // created can leave it that way, but no PIN was tried in that case.
        if sector[..length].iter().all(|byte| *byte == 0) {
            let mut salt = Salt::default();
            crypto::random(&mut salt).map_err(io::Error::other)?;
            return Ok(PinHistory::new(salt));
        }
        let damaged = "it is damaged: check the PIN in the PIN file, then delete this file";
        parse(&sector).ok_or_else(|| io::Error::other(damaged))
    }

    /// Writes the PIN history and syncs it to disk.
    pub(super) fn write(&self, history: &PinHistory) -> io::Result<()> {
        self.file.write_all_at(&sector(history)?, 0)?;
        self.file.sync_data()
    }
}

/// Returns the name of the PIN history file for an HSM token. The name starts with `token`, because
/// the check that a new node's data directory is empty ignores files with that prefix.
fn name(label: &str, serial: &str) -> String {
    let token = sha256(format!("{label}\0{serial}").as_bytes());
    format!("token-{}.tries", hex::encode(&token[..8]))
}

/// If root created the file, transfers it to the directory's owner, so that the server can still
/// use it.
fn chown_to_directory_owner(directory: Option<&Path>, created: &File) -> io::Result<()> {
    let Some(directory) = directory.filter(|it| !it.as_os_str().is_empty()) else { return Ok(()) };
    let owner = directory.metadata()?;
    let current = created.metadata()?;
    if current.uid() == 0 && owner.uid() != 0 {
        fchown(created, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}

fn sector(history: &PinHistory) -> io::Result<[u8; SECTOR_LEN]> {
    let mut sector = [0; SECTOR_LEN];
    sector[..MAGIC.len()].copy_from_slice(MAGIC);
    postcard::to_slice(history, &mut sector[MAGIC.len()..DIGEST_OFFSET])
        .map_err(io::Error::other)?;
    let digest = sha256(&sector[..DIGEST_OFFSET]);
    sector[DIGEST_OFFSET..].copy_from_slice(&digest);
    Ok(sector)
}

fn parse(sector: &[u8; SECTOR_LEN]) -> Option<PinHistory> {
    let (body, digest) = sector.split_at(DIGEST_OFFSET);
    let contents = body.strip_prefix(MAGIC).filter(|_| sha256(body) == digest)?;
    postcard::take_from_bytes(contents).ok().map(|(history, _)| history)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_per_token_and_corruption_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("data");
        let lock = |serial| PinHistoryFile::lock(&directory, "kms", serial).unwrap();
        let mut history = lock("1").read().unwrap();
        for pin in 0..40 {
            history.record_rejection([0xff, pin]);
        }
        lock("1").write(&history).unwrap();
        assert_eq!(lock("1").read().unwrap(), history);
        assert_ne!(lock("2").read().unwrap(), history);

        let path = lock("1").path().to_owned();
        let mut bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.len(), SECTOR_LEN);
        bytes[20] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(lock("1").read().unwrap_err().to_string().contains("damaged"));
        std::fs::write(&path, &bytes[..100]).unwrap();
        assert!(lock("1").read().is_err());
        std::fs::write(&path, [0; SECTOR_LEN]).unwrap();
        assert_ne!(lock("1").read().unwrap().salt, Salt::default(), "nothing was written yet");
    }
}
