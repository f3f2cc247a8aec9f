//! Identifies a list of byte strings by a hash.

use aws_lc_rs::digest::{Context, SHA256};

pub(crate) type Digest = [u8; 32];

/// Hashes each part with its length, so that different lists have different digests.
pub(crate) fn digest_of(parts: &[&[u8]]) -> Digest {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&part.len().to_be_bytes());
        context.update(part);
    }
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}
