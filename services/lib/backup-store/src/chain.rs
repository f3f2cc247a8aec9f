//! Links a chain's increments to each other by their names.
//!
//! The increments form a tree, because a deposed writer may still finish an upload, and an upload
//! that seemed to fail may have succeeded. Every branch holds only committed states.

use std::collections::BTreeMap;
use std::io;

use model::ChainHead;
use model_types::ClusterId;

use crate::destination::Destination;
use crate::names::{ChainName, IncrementName, ShortHash, shorten};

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
        let last = self.0.values().next_back().copied();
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

/// Whether the destination has a chain's full backup, and every increment up to `head`.
pub fn is_chain_stored(
    destination: &Destination,
    chain: ChainName,
    head: &ChainHead,
) -> io::Result<bool> {
    let folder = chain.to_string();
    let root = destination.list("", Some(&chain.base.stem()))?;
    let has = |name: &str| root.iter().any(|entry| entry.name() == name);
    if !has(&chain.base.to_string()) || !has(&folder) {
        return Ok(false);
    }
    let files = destination.list(&folder, None)?;
    let names = files.iter().filter_map(|entry| IncrementName::parse(entry.name()));
    Ok(Linked::new(chain.base.index, names).contains(head.index, shorten(&head.hash)))
}
