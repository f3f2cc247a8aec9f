//! The tries of one token on disk: one sector, which is locked from before a PIN is presented until its
//! outcome is written.
//!
//! ```text
//! magic "SRTRIES" | format u8 = 1 | `Tries` in postcard | zeros | SHA-256 of all before it
//! ```
//!
//! The sector is overwritten in place. That works on a full disk, and leaves no older copy with the mark of
//! a PIN that turned out to be right.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use crypto::sha256;

use super::tries::{Salt, Tries};

const MAGIC: &[u8; 8] = b"SRTRIES\x01";
const SECTOR: usize = 512;
const DIGEST_AT: usize = SECTOR - 32;

pub(super) struct TriesFile {
    file: File,
    path: PathBuf,
}

impl TriesFile {
    /// Waits while another process presents a PIN to the same token.
    pub(super) fn lock(directory: &Path, label: &str, serial: &str) -> io::Result<Self> {
        if !directory.exists() {
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            give_to_owner_of(directory.parent(), &File::open(directory)?)?;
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
            give_to_owner_of(Some(directory), &file)?;
            File::open(directory)?.sync_all()?;
        }
        Ok(Self { file, path })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn read(&self) -> io::Result<Tries> {
        let mut sector = [0; SECTOR];
        let length = self.file.read_at(&mut sector, 0)?;
        // A crash may have come between the file and its first contents, before any PIN was presented.
        if sector[..length].iter().all(|byte| *byte == 0) {
            let mut salt = Salt::default();
            crypto::random(&mut salt).map_err(io::Error::other)?;
            return Ok(Tries::new(salt));
        }
        let damaged = "it is damaged: check the PIN in the PIN file, then delete this file";
        parse(&sector).ok_or_else(|| io::Error::other(damaged))
    }

    /// When this returns, a power failure does not undo it.
    pub(super) fn write(&self, tries: &Tries) -> io::Result<()> {
        self.file.write_all_at(&sector(tries)?, 0)?;
        self.file.sync_data()
    }
}

/// It begins as the files of tokens do, which may be in a data directory before its first use.
fn name(label: &str, serial: &str) -> String {
    let token = sha256(format!("{label}\0{serial}").as_bytes());
    format!("token-{}.tries", hex::encode(&token[..8]))
}

/// An operator may run a command as root before the server can read what that makes.
fn give_to_owner_of(directory: Option<&Path>, made: &File) -> io::Result<()> {
    let Some(directory) = directory.filter(|it| !it.as_os_str().is_empty()) else { return Ok(()) };
    let (owner, now) = (directory.metadata()?, made.metadata()?);
    if now.uid() == 0 && owner.uid() != 0 {
        fchown(made, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}

fn sector(tries: &Tries) -> io::Result<[u8; SECTOR]> {
    let mut sector = [0; SECTOR];
    sector[..MAGIC.len()].copy_from_slice(MAGIC);
    postcard::to_slice(tries, &mut sector[MAGIC.len()..DIGEST_AT]).map_err(io::Error::other)?;
    let digest = sha256(&sector[..DIGEST_AT]);
    sector[DIGEST_AT..].copy_from_slice(&digest);
    Ok(sector)
}

fn parse(sector: &[u8; SECTOR]) -> Option<Tries> {
    let (body, digest) = sector.split_at(DIGEST_AT);
    let contents = body.strip_prefix(MAGIC).filter(|_| sha256(body) == digest)?;
    postcard::take_from_bytes(contents).ok().map(|(tries, _)| tries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tries_are_kept_by_token_and_damage_is_not_forgetting() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("data");
        let lock = |serial| TriesFile::lock(&directory, "kms", serial).unwrap();
        let mut tries = lock("1").read().unwrap();
        for pin in 0..40 {
            tries.refuse([0xff, pin]);
        }
        lock("1").write(&tries).unwrap();
        assert_eq!(lock("1").read().unwrap(), tries);
        assert_ne!(lock("2").read().unwrap(), tries);

        let path = lock("1").path().to_owned();
        let mut bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.len(), SECTOR);
        bytes[20] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert!(lock("1").read().unwrap_err().to_string().contains("damaged"));
        std::fs::write(&path, &bytes[..100]).unwrap();
        assert!(lock("1").read().is_err());
        std::fs::write(&path, [0; SECTOR]).unwrap();
        assert_ne!(lock("1").read().unwrap().salt, Salt::default(), "nothing was written yet");
    }
}
