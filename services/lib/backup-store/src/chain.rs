//! Links a chain's increments to each other by their names.
//!
//! The increments form a tree, because a deposed writer may still finish an upload, and an upload
//! that seemed to fail may have succeeded. Every branch holds only committed states.

use std::collections::BTreeMap;
use std::io;

use model::ChainHead;
use model_types::ClusterId;

use crate::destination::{Destination, Entry};
use crate::names::{ChainName, IncrementName, ShortHash, shorten};

/// An increment as it was stored.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct StoredIncrement {
    pub name: IncrementName,
    pub bytes: u64,
}

/// The increments that are connected to a full backup without a gap.
#[derive(Debug, Default)]
pub(crate) struct Linked(BTreeMap<(u64, ShortHash), IncrementName>);

impl Linked {
    /// `names` must be in ascending order.
    pub(crate) fn new(base_index: u64, names: impl Iterator<Item = IncrementName>) -> Self {
        let mut linked = Self::default();
        for name in names {
            if name.after == base_index || linked.predecessor(&name).is_some() {
                linked.0.insert((name.index, name.hash), name);
            }
        }
        linked
    }

    pub(crate) fn contains(&self, index: u64, hash: ShortHash) -> bool {
        self.0.contains_key(&(index, hash))
    }

    /// Returns the increments that lead to the highest index, oldest first.
    pub(crate) fn longest_branch(&self) -> Vec<IncrementName> {
        self.branch_to(self.0.values().next_back().copied())
    }

    fn branch_to(&self, last: Option<IncrementName>) -> Vec<IncrementName> {
        let mut branch: Vec<_> =
            std::iter::successors(last, |name| self.predecessor(name)).collect();
        branch.reverse();
        branch
    }

    fn predecessor(&self, name: &IncrementName) -> Option<IncrementName> {
        self.0.get(&(name.after, name.previous)).copied()
    }
}

/// Returns the highest log index that the names of a cluster's chains claim to reach.
pub fn newest_stored_index(
    destination: &Destination,
    cluster: ClusterId,
) -> io::Result<Option<u64>> {
    let entries = destination.list("", None)?;
    let chains = entries.iter().filter_map(|entry| ChainName::parse(entry.name()));
    let mut chains: Vec<_> = chains.filter(|chain| chain.cluster == cluster).collect();
    chains.sort_by_key(|chain| chain.base.index);
    let mut newest = chains.last().map(|chain| chain.base.index);
    // The old chain goes on until the new one has caught up.
    for chain in chains.iter().rev().take(2) {
        let files = destination.list(&chain.to_string(), None)?;
        let names = files.iter().filter_map(|entry| IncrementName::parse(entry.name()));
        newest = newest.max(names.map(|name| name.index).max());
    }
    Ok(newest)
}

/// Checks that the destination has a chain's full backup and every increment up to `head`, with
/// their sizes. Returns the last of these increments, or `None` if a file is missing or differs.
pub fn check_chain(
    destination: &Destination,
    chain: ChainName,
    base_bytes: u64,
    head: &ChainHead,
) -> io::Result<Option<StoredIncrement>> {
    if !confirm_chain(destination, chain, base_bytes, &[])? {
        return Ok(None);
    }
    let files = found(destination.list(&chain.to_string(), None))?.unwrap_or_default();
    let files: BTreeMap<_, _> =
        files.iter().filter_map(|file| Some((IncrementName::parse(file.name())?, file))).collect();
    let linked = Linked::new(chain.base.index, files.keys().copied());
    let mut branch = Vec::new();
    for name in linked.branch_to(linked.0.get(&(head.index, shorten(&head.hash))).copied()) {
        let bytes = found(destination.size(files[&name]))?.unwrap_or(0);
        branch.push(StoredIncrement { name, bytes });
    }
    let bytes: u64 = branch.iter().map(|increment| increment.bytes).sum();
    Ok(branch.pop().filter(|_| bytes == head.bytes))
}

/// Whether the destination has a chain's full backup and these newest increments, with their sizes.
/// This takes two concurrent requests to a bucket, however long the chain is.
pub fn confirm_chain(
    destination: &Destination,
    chain: ChainName,
    base_bytes: u64,
    increments: &[StoredIncrement],
) -> io::Result<bool> {
    let base = [(chain.base.to_string(), base_bytes)];
    let files: Vec<_> =
        increments.iter().map(|file| (format!("{chain}/{}", file.name), file.bytes)).collect();
    let has_increments = || match increments.first() {
        Some(first) => {
            let before = IncrementName::bound_after(first.name.index - 1);
            has_files(destination, &chain.to_string(), &before, &files)
        }
        None => Ok(true),
    };
    std::thread::scope(|scope| {
        let has_base = scope.spawn(|| has_files(destination, "", &chain.base.stem(), &base));
        let has_increments = has_increments();
        let has_base = has_base.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(has_base? & has_increments?)
    })
}

/// Whether these paths exist with these sizes. Their names in `subfolder` sort after `start_after`.
fn has_files(
    destination: &Destination,
    subfolder: &str,
    start_after: &str,
    files: &[(String, u64)],
) -> io::Result<bool> {
    let entry = |(path, _): &(String, u64)| Entry { path: path.clone(), listed_bytes: 0 };
    let entries = match destination.as_folder() {
        Some(_) => files.iter().map(entry).collect(),
        // Nodes need no permission to read objects, but a listing has their sizes.
        None => destination.list(subfolder, Some(start_after))?,
    };
    for (path, bytes) in files {
        let Some(entry) = entries.iter().find(|entry| entry.path == *path) else {
            return Ok(false);
        };
        match found(destination.size(entry))? {
            Some(size) if size == *bytes => {}
            Some(_) => return Ok(false),
            // If the folder itself is missing, the files may return with it.
            None => return destination.list("", None).map(|_| false),
        }
    }
    Ok(true)
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
