//! Tracks each member's inbound connections, so that they can be closed when the member is removed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tokio_util::sync::CancellationToken;

use crate::channel::NodeId;

/// The maximum number of inbound connections per member: one per channel, plus a margin for stale
/// ones.
const OF_MEMBER_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Inbound(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    last: u64,
    open: BTreeMap<(NodeId, u64), CancellationToken>,
}

/// A guard that unregisters an inbound connection when dropped.
pub(super) struct Entry<'a> {
    inbound: &'a Inbound,
    place: (NodeId, u64),
}

impl Inbound {
    pub(super) fn enter(&self, node: NodeId, cut: CancellationToken) -> Entry<'_> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.last += 1;
        let place = (node, entries.last);
        entries.open.insert(place, cut);
        for (_, older) in entries.open.range((node, 0)..=place).rev().skip(OF_MEMBER_MAX) {
            older.cancel();
        }
        Entry { inbound: self, place }
    }

    pub(crate) fn cut(&self, node: NodeId) {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for cut in entries.open.range((node, 0)..=(node, u64::MAX)).map(|(_, cut)| cut) {
            cut.cancel();
        }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let mut entries = self.inbound.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.open.remove(&self.place);
    }
}
