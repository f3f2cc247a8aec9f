//! Detects changes to the files that open a node's token.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crypto::sha256;
use hsm::PinSource;
use tokio::time::sleep;

use crate::config::{Config, Token};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Each file with the digest of its last known content, or `None` if it was unreadable.
#[derive(Clone)]
pub(crate) struct FileWatch(Vec<(PathBuf, Option<[u8; 32]>)>);

impl FileWatch {
    /// Starts watching. Call this before reading the files, so that no change is missed.
    pub(super) fn new<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Self {
        Self(paths.into_iter().map(|path| (path.to_owned(), digest(path))).collect())
    }

    /// Watches the PIN file, unless the PIN is sealed or entered on the device.
    pub(crate) fn of_pin_file(config: &Config) -> Self {
        Self::new(match &config.hsm.token {
            Token::Embedded { pin_file: path, .. }
            | Token::Pkcs11 { pin: PinSource::File(path), .. } => Some(path.as_path()),
            Token::Pkcs11 { pin: PinSource::Protected, .. } | Token::Sealed { .. } => None,
        })
    }

    /// Whether both watch one file, and have seen different contents of it.
    pub(super) fn has_other_content(&self, other: &Self) -> bool {
        let mut pairs = self.0.iter().zip(&other.0);
        pairs.any(|((path, digest), (other_path, other))| path == other_path && digest != other)
    }

    /// Waits until the content of a file changes.
    pub(crate) async fn changed(&mut self) {
        loop {
            sleep(POLL_INTERVAL).await;
            for (path, last_digest) in &mut self.0 {
                let now = digest(path);
                if std::mem::replace(last_digest, now) != now {
                    return;
                }
            }
        }
    }
}

fn digest(path: &Path) -> Option<[u8; 32]> {
    Some(sha256(&files::read(path).ok()?))
}
