//! Reads, copies and prunes a replica's audit log files. Every call may block on disk I/O.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use merkle_log::{Hash, Subtree};
use model::{Records, view};

use crate::config::Config;
use crate::leaves::{LeafStore, Stretch, Surplus, Unheld, root_in};
use crate::state::Store;

/// A handle to a replica's audit log files. Its methods take the state's read lock, so calling them
/// while holding a `View` can deadlock.
#[derive(Clone, Debug)]
pub struct AuditFiles(pub(crate) Arc<Store>);

impl AuditFiles {
    /// Returns the range of audit leaves that a replica should store. Pruned leaves are retained
    /// until their whole segment is pruned.
    pub fn kept(&self) -> Range<u64> {
        let found =
            self.0.read(|view| view::audit_log(view).ok()?.zip(view::audit_head(view).ok()?));
        found.map_or(0..0, |(log, head)| {
            log.kept_from.max(self.segment_of(log.minimum).start)..head.tree.size()
        })
    }

    /// Reads and verifies the batch of audit leaves that contains index `leaf`.
    pub fn stretch(&self, leaf: u64) -> Result<Stretch, Unheld> {
        self.0.leaves().stretch(leaf, &|subtree| self.root(subtree))
    }

    /// Reads and verifies one audit leaf.
    pub fn leaf(&self, index: u64) -> Result<Vec<u8>, Unheld> {
        let stretch = self.stretch(index)?;
        let found = stretch.leaves().find(|(at, _)| *at == index);
        found.map(|(_, leaf)| leaf.to_vec()).ok_or(Unheld::Missing(index))
    }

    /// Returns a double-ended iterator over batches that cover exactly the leaves in `range`.
    /// Iteration stops after an error.
    pub fn stretches(&self, range: Range<u64>) -> Stretches<'_> {
        Stretches { files: self, range }
    }

    /// Splits a range of leaf indexes at segment boundaries, newest part first.
    pub fn segments(&self, mut left: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        std::iter::from_fn(move || {
            let start = self.segment_of(left.clone().next_back()?).start.max(left.start);
            Some(start..std::mem::replace(&mut left.end, start))
        })
    }

    /// Returns the Merkle hash of a subtree, from the state if it is stored there and otherwise
    /// from the leaves.
    pub fn hash_of(&self, subtree: Subtree) -> Result<Hash, Unheld> {
        let last = subtree.leaves().end - 1;
        let segment = self.0.leaves().segment_of(last);
        let known = self.root(subtree);
        if known.is_some() || subtree.level >= segment.level {
            return known.ok_or(Unheld::Missing(last));
        }
        let within =
            Subtree { index: subtree.index % (1 << (segment.level - subtree.level)), ..subtree };
        // If the leaf is missing, use the first batch after the gap: each batch stores the hashes
        // of the subtrees to its left.
        let hole =
            self.holes(last..segment.leaves().end).into_iter().find(|hole| hole.contains(&last));
        let held = hole.map_or(last, |hole| hole.end.min(segment.leaves().end - 1));
        let stretch = self.stretch(held)?;
        let (mut found, mut tree) = (stretch.before.hash_of(within), stretch.before.clone());
        for (_, leaf) in stretch.leaves().take_while(|(index, _)| *index <= last) {
            tree.push_telling(leaf, |completed, hash| {
                found = found.or((completed == within).then_some(*hash));
            });
        }
        found.ok_or(Unheld::Missing(last))
    }

    /// Returns the parts of `range` that are known to be missing on this node, in ascending order.
    pub fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        self.0.leaves().holes(range)
    }

    /// Fills a gap in the audit files, working backwards from its end. Each batch is verified
    /// before it is stored.
    pub fn fill(&self, newest_first: &[Stretch]) -> Result<(), Unheld> {
        for stretch in newest_first {
            self.0
                .leaves()
                .fill(stretch, &|subtree| self.root(subtree))
                .map_err(|why| self.watched(why))?;
        }
        self.0.leaves().sync_files().map_err(|error| self.watched(error.into()))
    }

    /// Treats a failed fsync as fatal. The same fsync covers this node's own newest leaves, and a
    /// retry would falsely report success.
    fn watched(&self, why: Unheld) -> Unheld {
        if matches!(&why, Unheld::Io(error) if error.kind() == io::ErrorKind::Other) {
            self.0.fatal().raise(why.to_string());
        }
        why
    }

    /// Returns the index of the first leaf in the oldest segment file.
    pub fn oldest(&self) -> Option<u64> {
        self.0.leaves().oldest()
    }

    /// Deletes the segment files whose leaves all have an index below `leaf`.
    pub fn remove_below(&self, leaf: u64) -> io::Result<()> {
        self.0.leaves().remove_below(leaf)
    }

    /// Returns the index range of the segment that contains `leaf`.
    pub fn segment_of(&self, leaf: u64) -> Range<u64> {
        self.0.leaves().segment_of(leaf).leaves()
    }

    /// Reads the search index file of the complete segment that starts at leaf `first`. Returns
    /// `None` if it is missing or corrupt.
    pub fn sidecar(&self, first: u64) -> Option<Vec<u8>> {
        self.0.leaves().sidecar(first, &self.root(self.0.leaves().segment_of(first))?)
    }

    /// Writes the search index file of the complete segment that starts at leaf `first`.
    pub fn keep_sidecar(&self, first: u64, bytes: &[u8]) -> io::Result<()> {
        let root = self.root(self.0.leaves().segment_of(first));
        root.map_or(Ok(()), |root| self.0.leaves().keep_sidecar(first, &root, bytes))
    }

    fn root(&self, subtree: Subtree) -> Option<Hash> {
        self.0.read(|view| root_in(view, subtree))
    }
}

/// A double-ended iterator over verified batches of audit leaves.
#[derive(Debug)]
pub struct Stretches<'a> {
    files: &'a AuditFiles,
    range: Range<u64>,
}

impl Stretches<'_> {
    fn around(&mut self, leaf: u64) -> Result<Stretch, Unheld> {
        let range = std::mem::take(&mut self.range);
        let stretch = self.files.stretch(leaf)?.within(&range);
        self.range = if stretch.first == range.start {
            stretch.end()..range.end
        } else {
            range.start..stretch.first
        };
        Ok(stretch)
    }
}

impl Iterator for Stretches<'_> {
    type Item = Result<Stretch, Unheld>;

    fn next(&mut self) -> Option<Self::Item> {
        self.range.clone().next().map(|leaf| self.around(leaf))
    }
}

impl DoubleEndedIterator for Stretches<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.range.clone().next_back().map(|leaf| self.around(leaf))
    }
}

/// Stores audit leaves in a replica that was just seeded with `records`, and returns the ranges
/// still missing. `source` must yield each segment's batches newest first.
///
/// Missing leaves are not an error, because neither a corrupt archive nor low disk space may block
/// a recovery.
pub fn seed_leaves(
    config: &Config,
    records: &impl Records,
    source: &mut dyn Iterator<Item = Stretch>,
) -> Result<Vec<Range<u64>>, Unheld> {
    let store = LeafStore::open(config, records, Surplus::Cut)?;
    for stretch in source {
        if config.space.free_bytes(&config.audit_dir())? <= config.reserve_bytes {
            break;
        }
        store.fill(&stretch, &|subtree| root_in(records, subtree))?;
    }
    store.sync_files()?;
    Ok(store.holes(
        view::audit_log(records).map_err(io::Error::other)?.map_or(0, |log| log.minimum)..u64::MAX,
    ))
}
