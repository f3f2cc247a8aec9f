//! Stores the index of a snapshot or of the sorted runs, so that startup need not read their records.
//!
//! The file holds the encoded index and an HMAC. The HMAC also covers a *binding*: bytes that
//! identify exactly the data that the index describes. An index is only a cache. If it is missing,
//! torn, or bound to other data, the caller verifies that data in full.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use wal::Files;

use crate::storage::codec::{decode, encode};
use crate::storage::digest::DigestKey;
use crate::storage::files::read;

pub(crate) const EXTENSION: &str = "index";

/// Change this whenever the contents or the meaning of an index change. Other releases then ignore
/// the file.
const VERSION: &[u8] = b"index 1";

/// Writes and syncs the file, but not its directory entry. A failure is only logged.
pub(crate) fn save(
    disk: &dyn Files,
    path: &Path,
    key: &DigestKey,
    binding: &[u8],
    index: &impl Serialize,
) {
    let mut bytes = encode(index);
    bytes.extend(tag(key, binding, &bytes));
    let written = disk.create(path).and_then(|file| {
        file.write_all_at(&bytes, 0)?;
        file.sync_data()
    });
    if let Err(error) = written {
        tracing::warn!(path = %path.display(), %error, "cannot save an index: the next startup may be slow");
    }
}

/// Returns `None` unless the file is intact and was saved with the same binding.
pub(crate) fn load<T: DeserializeOwned>(
    disk: &dyn Files,
    path: &Path,
    key: &DigestKey,
    binding: &[u8],
) -> Option<T> {
    let file = read(disk, path).ok()?;
    let (bytes, stored_tag) = file.split_last_chunk()?;
    (*stored_tag == tag(key, binding, bytes)).then(|| decode(bytes).ok())?
}

pub(crate) fn is_index(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == EXTENSION)
}

fn tag(key: &DigestKey, binding: &[u8], bytes: &[u8]) -> [u8; 32] {
    key.tag(&[VERSION, &key.tag(binding), &key.tag(bytes)].concat())
}
