//! Entry bundles (c2sp.org/tlog-tiles): consecutive audit leaves, each with a two-byte length
//! prefix.

/// Appends an audit leaf to a bundle, which is a sequence of length-prefixed leaves. Panics if the
/// leaf exceeds 65,535 bytes.
pub fn push(bundle: &mut Vec<u8>, leaf: &[u8]) {
    push_with(bundle, |bundle| bundle.extend_from_slice(leaf))
        .expect("an encoded leaf has at most 65,535 bytes");
}

/// Appends the output of `write` as one leaf and returns its offset. Returns `None` and leaves the
/// bundle unchanged if the leaf is too long.
pub(crate) fn push_with(bundle: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) -> Option<usize> {
    let start = bundle.len() + 2;
    bundle.resize(start, 0);
    write(bundle);
    let Ok(length) = u16::try_from(bundle.len() - start) else {
        bundle.truncate(start - 2);
        return None;
    };
    bundle[start - 2..start].copy_from_slice(&length.to_be_bytes());
    Some(start)
}

/// Iterates over the leaves of a bundle, stopping before a truncated one.
pub fn leaves(mut bundle: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = bundle.split_first_chunk()?;
        let (leaf, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        bundle = rest;
        Some(leaf)
    })
}

/// Whether a bundle (a sequence of length-prefixed audit leaves) is complete, meaning that its last
/// leaf is not truncated.
pub fn is_complete(bundle: &[u8]) -> bool {
    leaves(bundle).map(|leaf| 2 + leaf.len()).sum::<usize>() == bundle.len()
}
