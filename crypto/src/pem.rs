//! The text form of DER (RFC 7468), for what is public: nothing here is wiped.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("{BEGIN}{label}{DASHES}\n{}\n{END}{label}{DASHES}\n", lines.join("\n"))
}

/// A block that has begun. Its label can be judged before its content is decoded.
pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    rest: &'a str,
}

/// Text between the blocks is skipped, as RFC 7468 allows.
pub(crate) fn blocks(text: &str) -> impl Iterator<Item = Block<'_>> {
    text.split(BEGIN).skip(1).map(|block| {
        let (label, rest) = block.split_once(DASHES).unwrap_or_default();
        Block { label, rest }
    })
}

impl Block<'_> {
    pub(crate) fn decode(&self) -> Option<Vec<u8>> {
        let (content, end) = self.rest.split_once(END)?;
        end.strip_prefix(self.label)?.strip_prefix(DASHES)?;
        STANDARD.decode(content.split_ascii_whitespace().collect::<String>()).ok()
    }
}
