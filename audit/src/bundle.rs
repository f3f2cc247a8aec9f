//! Leaves one after another, each behind its length in two bytes: an entry bundle of c2sp.org/tlog-tiles.

pub fn push(bundle: &mut Vec<u8>, leaf: &[u8]) {
    let length = u16::try_from(leaf.len()).expect("a leaf is cut to size when it is encoded");
    bundle.extend_from_slice(&length.to_be_bytes());
    bundle.extend_from_slice(leaf);
}

/// The leaves, as far as they are whole.
pub fn leaves(mut bundle: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = bundle.split_first_chunk()?;
        let (leaf, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        bundle = rest;
        Some(leaf)
    })
}

/// Whether no byte follows the last whole leaf.
pub fn is_whole(bundle: &[u8]) -> bool {
    leaves(bundle).map(|leaf| 2 + leaf.len()).sum::<usize>() == bundle.len()
}
