//! Proofs of inclusion and of consistency (RFC 6962, sections 2.1.1 and 2.1.2).
//!
//! Each hash of a proof is the root over a range of leaves. Making and verifying share the list of those
//! ranges, the *path*.

use std::fmt::Write;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::tree::{Frontier, Hash, Subtree, fold, node_hash};

const HEADER: &str = "c2sp.org/tlog-proof@v1";

/// From the sibling of a leaf up to a child of the root. `leaf` is below `size`.
pub fn inclusion_path(leaf: u64, size: u64) -> Vec<Range<u64>> {
    descend(leaf, size, |tree| tree.end - tree.start <= 1).1
}

/// Empty where there is nothing to prove: the old tree is empty, or the same.
pub fn consistency_path(old: u64, new: u64) -> Vec<Range<u64>> {
    if old == 0 || old >= new {
        return Vec::new();
    }
    let (last, mut path) = descend(old - 1, new, |tree| tree.end == old);
    // The verifier knows the root of the old tree.
    if last.start > 0 {
        path.insert(0, last);
    }
    path
}

/// Goes from the root towards a leaf. Returns where it stopped, and the siblings from there up.
fn descend(
    leaf: u64,
    size: u64,
    stop: impl Fn(&Range<u64>) -> bool,
) -> (Range<u64>, Vec<Range<u64>>) {
    let (mut tree, mut siblings) = (0..size, Vec::new());
    while !stop(&tree) {
        let middle = tree.start + (1 << (tree.end - tree.start - 1).ilog2());
        let (left, right) = (tree.start..middle, middle..tree.end);
        let (next, sibling) = if leaf < middle { (left, right) } else { (right, left) };
        siblings.push(sibling);
        tree = next;
    }
    siblings.reverse();
    (tree, siblings)
}

/// The root over one range of a path, or over `0..size`.
pub fn root_of<E>(
    leaves: Range<u64>,
    hash_of: impl FnMut(Subtree) -> Result<Hash, E>,
) -> Result<Hash, E> {
    Ok(fold(&Subtree::covering(leaves).map(hash_of).collect::<Result<Vec<_>, _>>()?))
}

/// Whether the leaf with this index and hash is in the tree of this size and root.
pub fn is_included((leaf, hash): (u64, Hash), (size, root): (u64, Hash), proof: &[Hash]) -> bool {
    let path = inclusion_path(leaf, size);
    let up = |hash, (range, sibling): (&Range<u64>, &Hash)| {
        if range.end <= leaf { node_hash(sibling, &hash) } else { node_hash(&hash, sibling) }
    };
    leaf < size && path.len() == proof.len() && path.iter().zip(proof).fold(hash, up) == root
}

/// Whether the new tree begins with the old one. Both are given by size and root.
pub fn is_consistent(old: (u64, Hash), new: (u64, Hash), proof: &[Hash]) -> bool {
    let path = consistency_path(old.0, new.0);
    if old.0 > new.0 || path.len() != proof.len() {
        return false;
    }
    if old.0 == 0 {
        return old.1 == fold(&[]);
    }
    let mut steps = path.iter().zip(proof).peekable();
    let first = steps.next_if(|(range, _)| range.end == old.0).map_or(old.1, |(_, hash)| *hash);
    let roots = steps.fold((first, first), |(before, after), (range, sibling)| {
        if range.end <= old.0 {
            (node_hash(sibling, &before), node_hash(sibling, &after))
        } else {
            (before, node_hash(&after, sibling))
        }
    });
    roots == (old.1, new.1)
}

/// A proof of inclusion with its signed checkpoint (c2sp.org/tlog-proof).
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Inclusion {
    pub leaf: u64,
    pub hashes: Vec<Hash>,
    pub note: String,
}

impl Inclusion {
    pub fn to_text(&self) -> String {
        format!("{HEADER}\nindex {}\n{}\n{}", self.leaf, lines(&self.hashes), self.note)
    }

    pub fn parse(text: &str) -> Option<Self> {
        let (proof, note) = text.split_once("\n\n")?;
        let mut lines = proof.strip_prefix(HEADER)?.strip_prefix("\nindex ")?.split('\n');
        let leaf = lines.next()?.parse().ok()?;
        let hashes = lines.map(|line| STANDARD.decode(line).ok()?.try_into().ok());
        Some(Self { leaf, hashes: hashes.collect::<Option<_>>()?, note: note.to_owned() })
    }

    /// The tree before the leaf: its left siblings in the tree of this size.
    pub fn frontier(&self, size: u64) -> Option<Frontier> {
        let steps = inclusion_path(self.leaf, size).into_iter().zip(&self.hashes).rev();
        let left = steps.filter(|(range, _)| range.end <= self.leaf);
        Frontier::new(self.leaf, left.map(|(_, hash)| *hash).collect())
    }
}

/// One line of base64 for each hash.
pub fn lines(hashes: &[Hash]) -> String {
    hashes.iter().fold(String::new(), |mut text, hash| {
        let _ = writeln!(text, "{}", STANDARD.encode(hash));
        text
    })
}
