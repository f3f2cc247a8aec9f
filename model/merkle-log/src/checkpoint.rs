//! The text that is signed about a tree (c2sp.org/tlog-checkpoint).

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::tree::Hash;

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Checkpoint {
    pub origin: String,
    pub size: u64,
    pub root: Hash,
}

impl Checkpoint {
    /// Reads the text of a signed note, and ignores its signatures. Takes only what `Display` writes.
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

    pub fn tree(&self) -> (u64, Hash) {
        (self.size, self.root)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}\n{}", self.origin, self.size, STANDARD.encode(self.root))
    }
}

/// Whether this can be an origin, and the name of a key in a signed note.
pub fn is_name(text: &str) -> bool {
    (1..=255).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'+')
}
