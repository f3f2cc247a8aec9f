//! Tracks each member's inbound connections, so that they can be closed when the member is removed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tokio_util::sync::CancellationToken;

use crate::channel::NodeId;

/// The maximum number of inbound connections per member: one per channel, plus a margin for stale
/// ones.
const CONNECTIONS_PER_MEMBER_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct InboundConnections(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    last: u64,
    open: BTreeMap<(NodeId, u64), CancellationToken>,
}

/// A guard that unregisters an inbound connection when dropped.
pub(super) struct InboundGuard<'a> {
    inbound: &'a InboundConnections,
    key: (NodeId, u64),
}

impl InboundConnections {
    pub(super) fn register(&self, node: NodeId, close: CancellationToken) -> InboundGuard<'_> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.last += 1;
        let key = (node, entries.last);
        entries.open.insert(key, close);
        for (_, stale) in entries.open.range((node, 0)..=key).rev().skip(CONNECTIONS_PER_MEMBER_MAX)
        {
            stale.cancel();
        }
        InboundGuard { inbound: self, key }
    }

    pub(crate) fn disconnect(&self, node: NodeId) {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for close in entries.open.range((node, 0)..=(node, u64::MAX)).map(|(_, close)| close) {
            close.cancel();
        }
    }
}

impl Drop for InboundGuard<'_> {
    fn drop(&mut self) {
        let mut entries = self.inbound.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.open.remove(&self.key);
    }
}
