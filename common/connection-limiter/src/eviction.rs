//! Chooses the connection to evict: the oldest one from the source address with the most
//! connections.
//!
//! There is no fixed limit per source, so a single load balancer can use all spare capacity.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::source::Source;

/// A connection's sequence number. Newer connections have larger numbers.
pub(crate) type Number = u64;

#[derive(Debug)]
pub(crate) struct Crowd<T> {
    by_source: BTreeMap<Source, BTreeMap<Number, T>>,
    /// Each source's connection count and oldest connection, sorted so that the last entry is
    /// evicted first.
    ranks: BTreeSet<(usize, Reverse<Number>, Source)>,
    len: usize,
}

impl<T> Crowd<T> {
    pub(crate) fn new() -> Self {
        Self { by_source: BTreeMap::new(), ranks: BTreeSet::new(), len: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn oldest_of(&self, source: Source) -> Option<&T> {
        self.by_source.get(&source)?.values().next()
    }

    pub(crate) fn insert(&mut self, source: Source, number: Number, value: T) {
        self.change(source, |own| own.insert(number, value));
    }

    pub(crate) fn remove(&mut self, source: Source, number: Number) -> Option<T> {
        self.change(source, |own| own.remove(&number))
    }

    pub(crate) fn evict(&mut self) -> Option<T> {
        let (_, Reverse(oldest), source) = *self.ranks.last()?;
        self.remove(source, oldest)
    }

    fn change<R>(
        &mut self,
        source: Source,
        change: impl FnOnce(&mut BTreeMap<Number, T>) -> R,
    ) -> R {
        let rank =
            |own: &BTreeMap<Number, T>| Some((own.len(), Reverse(*own.keys().next()?), source));
        let mut own = self.by_source.remove(&source).unwrap_or_default();
        if let Some(rank) = rank(&own) {
            self.ranks.remove(&rank);
        }
        self.len -= own.len();
        let changed = change(&mut own);
        self.len += own.len();
        if let Some(rank) = rank(&own) {
            self.ranks.insert(rank);
            self.by_source.insert(source, own);
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn the_source_with_the_most_loses_its_oldest() {
        for (sources, order) in
            [("abc", &[0, 1, 2][..]), ("abbb", &[1, 2, 0, 3]), ("abcbc", &[1, 2, 0, 3, 4])]
        {
            let mut crowd = Crowd::new();
            for (source, number) in sources.bytes().zip(0..) {
                crowd.insert(IpAddr::from([192, 0, 2, source]).into(), number, number);
            }
            assert_eq!(crowd.len(), order.len());
            assert_eq!(
                std::iter::from_fn(|| crowd.evict()).collect::<Vec<_>>(),
                order,
                "{sources}"
            );
            assert!(
                crowd.len() == 0 && crowd.by_source.is_empty(),
                "a source that left takes no memory"
            );
        }
    }
}
