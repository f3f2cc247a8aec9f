//! The leaves of a replica, for those who read, copy and remove them. Every call may wait for the disk.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use merkle_log::{Hash, Subtree};
use model::{Records, view};

use crate::config::Config;
use crate::leaves::{LeafStore, Stretch, Surplus, Unheld, root_in};
use crate::state::Store;

/// Do not call it while a view is held: it reads the records.
#[derive(Clone, Debug)]
pub struct AuditFiles(pub(crate) Arc<Store>);

impl AuditFiles {
    /// The leaves that a replica should have: pruned ones stay until their whole segment is pruned.
    pub fn kept(&self) -> Range<u64> {
        let found =
            self.0.read(|view| view::audit_log(view).ok()?.zip(view::audit_head(view).ok()?));
        found.map_or(0..0, |(log, head)| {
            log.kept_from.max(self.segment_of(log.minimum).start)..head.tree.size()
        })
    }

    /// The verified stretch that has this leaf.
    pub fn stretch(&self, leaf: u64) -> Result<Stretch, Unheld> {
        self.0.leaves().stretch(leaf, &|subtree| self.root(subtree))
    }

    pub fn leaf(&self, index: u64) -> Result<Vec<u8>, Unheld> {
        let stretch = self.stretch(index)?;
        let found = stretch.leaves().find(|(at, _)| *at == index);
        found.map(|(_, leaf)| leaf.to_vec()).ok_or(Unheld::Missing(index))
    }

    /// Exactly these leaves, from either end. It ends after an error.
    pub fn stretches(&self, range: Range<u64>) -> Stretches<'_> {
        Stretches { files: self, range }
    }

    /// A range, segment by segment, the newest first.
    pub fn segments(&self, mut left: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        std::iter::from_fn(move || {
            let start = self.segment_of(left.clone().next_back()?).start.max(left.start);
            Some(start..std::mem::replace(&mut left.end, start))
        })
    }

    pub fn hash_of(&self, subtree: Subtree) -> Result<Hash, Unheld> {
        let last = subtree.leaves().end - 1;
        let segment = self.0.leaves().segment_of(last);
        let known = self.root(subtree);
        if known.is_some() || subtree.level >= segment.level {
            return known.ok_or(Unheld::Missing(last));
        }
        let within =
            Subtree { index: subtree.index % (1 << (segment.level - subtree.level)), ..subtree };
        // The first leaf after a hole knows the subtrees to its left.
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

    /// What is known to be missing of a range, in order.
    pub fn holes(&self, range: Range<u64>) -> Vec<Range<u64>> {
        self.0.leaves().holes(range)
    }

    /// Fills a hole from its end. Each stretch is verified before it is kept.
    pub fn fill(&self, newest_first: &[Stretch]) -> Result<(), Unheld> {
        for stretch in newest_first {
            self.0
                .leaves()
                .fill(stretch, &|subtree| self.root(subtree))
                .map_err(|why| self.watched(why))?;
        }
        self.0.leaves().sync_files().map_err(|error| self.watched(error.into()))
    }

    /// The same sync covers this node's own newest leaves, and would not fail a second time.
    fn watched(&self, why: Unheld) -> Unheld {
        if matches!(&why, Unheld::Io(error) if error.kind() == io::ErrorKind::Other) {
            self.0.fatal().raise(why.to_string());
        }
        why
    }

    /// The first leaf of the oldest segment that has a file.
    pub fn oldest(&self) -> Option<u64> {
        self.0.leaves().oldest()
    }

    /// Removes the segments that end at this leaf or before it.
    pub fn remove_below(&self, leaf: u64) -> io::Result<()> {
        self.0.leaves().remove_below(leaf)
    }

    pub fn segment_of(&self, leaf: u64) -> Range<u64> {
        self.0.leaves().segment_of(leaf).leaves()
    }

    /// What was kept beside the complete segment that begins with this leaf, unless it is damaged.
    pub fn sidecar(&self, first: u64) -> Option<Vec<u8>> {
        self.0.leaves().sidecar(first, &self.root(self.0.leaves().segment_of(first))?)
    }

    pub fn keep_sidecar(&self, first: u64, bytes: &[u8]) -> io::Result<()> {
        let root = self.root(self.0.leaves().segment_of(first));
        root.map_or(Ok(()), |root| self.0.leaves().keep_sidecar(first, &root, bytes))
    }

    fn root(&self, subtree: Subtree) -> Option<Hash> {
        self.0.read(|view| root_in(view, subtree))
    }
}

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

/// Gives leaves to the replica that was just seeded with these records: of each segment the newest first.
/// Returns what it lacks then. Neither damage nor a lack of room may stand in the way of a recovery.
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
