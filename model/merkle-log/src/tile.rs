//! Coordinates and paths of tiles (c2sp.org/tlog-tiles).

use std::fmt;
use std::ops::Range;

use crate::tree::Subtree;

/// Identifies a tile: up to 256 adjacent hashes at one level of the Merkle tree, or up to 256
/// leaves.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Tile {
    /// The tile level, or `None` for an entry bundle, which holds leaves instead of hashes.
    pub level: Option<u32>,
    pub index: u64,
    pub width: u64,
}

impl Tile {
    /// The number of Merkle tree levels that one tile spans.
    pub const HEIGHT: u32 = 8;
    pub const WIDTH: u64 = 1 << Self::HEIGHT;

    /// Parses the part of a URL path after `tile/`. Only the canonical spelling is accepted.
    pub fn parse(path: &str) -> Option<Self> {
        let (level, rest) = path.split_once('/')?;
        let level =
            if level == "entries" { None } else { Some(level.parse().ok().filter(|it| *it < 7)?) };
        let (index, width) = match rest.split_once(".p/") {
            Some((index, width)) => {
                (index, width.parse().ok().filter(|it| (1..Self::WIDTH).contains(it))?)
            }
            None => (rest, Self::WIDTH),
        };
        let tile = Self { level, index: index.replace(['x', '/'], "").parse().ok()?, width };
        (tile.index < 1 << (63 - Self::HEIGHT - tile.height()) && tile.to_string() == path)
            .then_some(tile)
    }

    /// Returns the tiles at `level` that cover `leaves`, in a tree of size `leaves.end`.
    pub fn covering(level: Option<u32>, leaves: Range<u64>) -> impl Iterator<Item = Self> {
        let height = Self::HEIGHT * level.unwrap_or(0);
        let first = leaves.start >> height;
        let end = leaves.end >> height;
        (first / Self::WIDTH..end.div_ceil(Self::WIDTH)).map(move |index| Self {
            level,
            index,
            width: (end - index * Self::WIDTH).min(Self::WIDTH),
        })
    }

    /// Returns the tile that contains a subtree's hash in a tree of `size` leaves, and the hash's
    /// index in that tile.
    pub fn containing(subtree: Subtree, size: u64) -> (Self, usize) {
        let index = subtree.index / Self::WIDTH;
        let width = ((size >> subtree.level) - index * Self::WIDTH).min(Self::WIDTH);
        (
            Self { level: Some(subtree.level / Self::HEIGHT), index, width },
            subtree.index.to_le_bytes()[0].into(),
        )
    }

    /// Returns the tile levels that exist in a tree of `size` leaves.
    pub fn levels(size: u64) -> Range<u32> {
        0..size.checked_ilog2().map_or(0, |bits| bits / Self::HEIGHT + 1)
    }

    /// Returns the range of leaf indexes that this tile covers.
    pub fn leaves(self) -> Range<u64> {
        let first = self.index * Self::WIDTH;
        first << self.height()..(first + self.width) << self.height()
    }

    /// Returns the subtrees whose root hashes make up this tile, from left to right.
    pub fn subtrees(self) -> impl Iterator<Item = Subtree> {
        (0..self.width)
            .map(move |at| Subtree { level: self.height(), index: self.index * Self::WIDTH + at })
    }

    fn height(self) -> u32 {
        Self::HEIGHT * self.level.unwrap_or(0)
    }
}

impl fmt::Display for Tile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.level {
            Some(level) => write!(f, "{level}/")?,
            None => f.write_str("entries/")?,
        }
        for group in (1..=self.index.checked_ilog(1000).unwrap_or(0)).rev() {
            write!(f, "x{:03}/", self.index / 1000_u64.pow(group) % 1000)?;
        }
        write!(f, "{:03}", self.index % 1000)?;
        if self.width < Self::WIDTH { write!(f, ".p/{}", self.width) } else { Ok(()) }
    }
}
