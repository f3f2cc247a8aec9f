//! PEM encoding (RFC 7468), for public data only: buffers are not zeroized.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

pub(crate) fn encode(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("{BEGIN}{label}{DASHES}\n{}\n{END}{label}{DASHES}\n", lines.join("\n"))
}

/// An undecoded PEM block, so that callers can check its label before decoding the content.
pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    rest: &'a str,
}

/// Iterates over the PEM blocks in `text`, skipping anything between them as RFC 7468 allows.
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
