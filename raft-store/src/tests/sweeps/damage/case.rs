//! One damage to one file, and how the member took it.

use std::path::{Path, PathBuf};
use std::time::Duration;

/// After this time, a member that does not take part again counts as hung.
pub(super) const TAKE_PART_MAX: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Damage {
    BitFlip,
    ZeroedPage,
    Truncation,
    Deletion,
    OlderCopy,
}

/// A damage to the stopped member. The path is relative to its directory; empty means all of it.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) kind: &'static str,
    pub(super) damage: Damage,
    pub(super) path: PathBuf,
    pub(super) at: usize,
}

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Verdict {
    Intact,
    /// And how.
    Repaired(String),
    /// And with which error.
    Refused(String),
    /// It served other records or leaves, or has other entries, than its peers.
    Wrong(String),
    /// It took part with less than it had acknowledged or voted.
    Forgot,
    /// It started, and neither took part nor stopped.
    Hung,
}

/// Panics on a file of an unknown kind, so that the sweep covers every kind.
pub(super) fn kind(path: &Path) -> &'static str {
    let (name, text) = (path.file_name().unwrap_or_default(), path.to_string_lossy());
    let name = name.to_str().expect("our names are plain");
    match name {
        "LOCK" => "lock",
        "node.json" => "identity",
        "CURRENT" => "CURRENT",
        // Left by a start that was killed.
        "OPENING" => "opening marker",
        "tail" => "tail marker",
        _ if text.starts_with("quarantine/") => "quarantine",
        "db" => "sled db",
        "conf" => "sled conf",
        _ if path.extension().is_some_and(|it| it == "leaves") => "audit segment",
        _ if path.extension().is_some_and(|it| it == "piece") => "audit piece",
        _ if path.extension().is_some_and(|it| it == "idx") => "audit sidecar",
        _ if name.starts_with("segment-") => "log segment",
        _ if name.starts_with("spare-") => "spare segment",
        _ if name.starts_with("snap.") => "sled snap",
        _ if name.ends_with(".snapshot") => "snapshot",
        // Left by a stop during the build or the transfer of a snapshot.
        _ if name.starts_with("aside-") => "unfinished snapshot",
        _ if text.contains("/blobs/") => "sled blob",
        _ => panic!("a file that nobody thought of: {text}"),
    }
}
