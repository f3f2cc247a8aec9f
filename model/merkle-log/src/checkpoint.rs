//! Checkpoints: the signed text that commits to a Merkle tree's size and root
//! (c2sp.org/tlog-checkpoint).

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::tree::Hash;

/// The name (origin), size and root hash of the audit log at one point in time.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Checkpoint {
    pub origin: String,
    pub size: u64,
    pub root: Hash,
}

impl Checkpoint {
    /// Parses the checkpoint in a signed note without verifying the signatures. Accepts only the
    /// canonical form that `Display` writes.
    pub fn parse(note: &str) -> Option<Self> {
        let text = note.rfind("\n\n").map_or(note, |end| &note[..=end]);
        let mut lines = text.split('\n');
        let checkpoint = Self {
            origin: lines.next().filter(|origin| is_name(origin))?.to_owned(),
            size: lines.next()?.parse().ok().filter(|size| *size < 1 << 63)?,
            root: STANDARD.decode(lines.next()?).ok()?.try_into().ok()?,
        };
        (checkpoint.to_string() == text).then_some(checkpoint)
    }

    /// Returns the tree size and root hash, in the form that proof verification takes.
    pub fn tree(&self) -> (u64, Hash) {
        (self.size, self.root)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}\n{}", self.origin, self.size, STANDARD.encode(self.root))
    }
}

/// Whether `text` is valid as a checkpoint origin and as a key name in a signed note.
pub fn is_name(text: &str) -> bool {
    (1..=255).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'+')
}
