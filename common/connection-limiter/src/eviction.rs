//! Chooses which connection to close when a listener is full: the oldest one from the IP address
//! with the most connections.
//!
//! There is no fixed limit per address, so a single load balancer can use all spare capacity.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::source::Source;

/// A connection's sequence number. Newer connections have larger numbers.
pub(crate) type ConnectionId = u64;

#[derive(Debug)]
pub(crate) struct EvictionQueue<T> {
    by_source: BTreeMap<Source, BTreeMap<ConnectionId, T>>,
    /// The connection count and oldest connection of each client IP address. The last element names
    /// the connection to evict next: the oldest one of the busiest address.
    ranks: BTreeSet<(usize, Reverse<ConnectionId>, Source)>,
    len: usize,
}

impl<T> EvictionQueue<T> {
    pub(crate) fn new() -> Self {
        Self { by_source: BTreeMap::new(), ranks: BTreeSet::new(), len: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn oldest_of(&self, source: Source) -> Option<&T> {
        self.by_source.get(&source)?.values().next()
    }

    pub(crate) fn insert(&mut self, source: Source, id: ConnectionId, value: T) {
        self.update_source(source, |connections| connections.insert(id, value));
    }

    pub(crate) fn remove(&mut self, source: Source, id: ConnectionId) -> Option<T> {
        self.update_source(source, |connections| connections.remove(&id))
    }

    pub(crate) fn evict(&mut self) -> Option<T> {
        let (_, Reverse(oldest), source) = *self.ranks.last()?;
        self.remove(source, oldest)
    }

    fn update_source<R>(
        &mut self,
        source: Source,
        change: impl FnOnce(&mut BTreeMap<ConnectionId, T>) -> R,
    ) -> R {
        let rank = |connections: &BTreeMap<ConnectionId, T>| {
            Some((connections.len(), Reverse(*connections.keys().next()?), source))
        };
        let mut connections = self.by_source.remove(&source).unwrap_or_default();
        if let Some(rank) = rank(&connections) {
            self.ranks.remove(&rank);
        }
        self.len -= connections.len();
        let result = change(&mut connections);
        self.len += connections.len();
        if let Some(rank) = rank(&connections) {
            self.ranks.insert(rank);
            self.by_source.insert(source, connections);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn evicts_oldest_connection_of_busiest_source() {
        for (sources, order) in
            [("abc", &[0, 1, 2][..]), ("abbb", &[1, 2, 0, 3]), ("abcbc", &[1, 2, 0, 3, 4])]
        {
            let mut queue = EvictionQueue::new();
            for (source, id) in sources.bytes().zip(0..) {
                queue.insert(IpAddr::from([192, 0, 2, source]).into(), id, id);
            }
            assert_eq!(queue.len(), order.len());
            assert_eq!(
                std::iter::from_fn(|| queue.evict()).collect::<Vec<_>>(),
                order,
                "{sources}"
            );
            assert!(
                queue.len() == 0 && queue.by_source.is_empty(),
                "a source without connections must be removed"
            );
        }
    }
}
