//! A single corruption test case and its possible outcomes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::storage::index_file::is_index;

/// A restarted member that has not caught up within this time counts as hung.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum CorruptionKind {
    BitFlip,
    ZeroedPage,
    Truncation,
    Deletion,
    OlderCopy,
}

/// One corruption to apply to the stopped member. `path` is relative to its data directory; an
/// empty path means the whole directory.
#[derive(Clone, Debug)]
pub(super) struct CorruptionCase {
    pub(super) kind: &'static str,
    pub(super) damage: CorruptionKind,
    pub(super) path: PathBuf,
    pub(super) at: usize,
}

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Verdict {
    Intact,
    /// The member repaired the corruption. The string says how.
    Repaired(String),
    /// The member failed to start or stopped itself, with this error.
    Rejected(String),
    /// The member's records, audit leaves or log entries differ from its peers'.
    Wrong(String),
    /// The member participated in Raft although it had lost a vote or an acknowledged entry.
    LostPromise,
    /// The member started, but neither caught up nor stopped.
    Hung,
}

/// Classifies a file in the data directory. Panics on an unknown file, so that no new kind goes
/// untested.
pub(super) fn kind(path: &Path) -> &'static str {
    let name = path.file_name().unwrap_or_default();
    let text = path.to_string_lossy();
    let name = name.to_str().expect("file names are UTF-8");
    match name {
        "LOCK" => "lock",
        "node.json" => "identity",
        "CURRENT" => "CURRENT",
        // This marker remains if the process was killed while opening the state.
        "OPENING" => "opening marker",
        "tail" => "tail marker",
        _ if text.starts_with("quarantine/") => "quarantine",
        "db" => "sled db",
        "conf" => "sled conf",
        _ if path.extension().is_some_and(|it| it == "leaves") => "audit segment",
        _ if path.extension().is_some_and(|it| it == "piece") => "audit piece",
        _ if path.extension().is_some_and(|it| it == "idx") => "audit sidecar",
        _ if is_index(path) && text.starts_with("state/") => "state index",
        _ if is_index(path) => "snapshot index",
        _ if name.starts_with("segment-") => "log segment",
        _ if name.starts_with("spare-") => "spare segment",
        _ if name.starts_with("snap.") => "sled snap",
        _ if name.ends_with(".snapshot") => "snapshot",
        // This temporary file remains if the node stopped while building or receiving a snapshot.
        _ if name.starts_with("aside-") => "unfinished snapshot",
        _ if text.contains("/blobs/") => "sled blob",
        _ => panic!("unknown kind of file: {text}"),
    }
}
