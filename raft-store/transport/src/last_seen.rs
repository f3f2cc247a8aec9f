//! Tracks when data last arrived from each member, on any connection.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::channel::NodeId;

#[derive(Debug, Default)]
pub(crate) struct LastSeenTable(Mutex<HashMap<NodeId, LastSeen>>);

/// One member's last-seen time. All connections to the member share it through clones.
#[derive(Clone, Debug)]
pub(crate) struct LastSeen {
    /// When data first arrived from the member.
    first: Instant,
    /// The last-seen time, in milliseconds since the member was first seen.
    millis: Arc<AtomicU64>,
}

impl LastSeenTable {
    /// Records that `node` was seen just now, and returns a handle for further updates.
    pub(crate) fn track(&self, node: NodeId) -> LastSeen {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = || LastSeen { first: Instant::now(), millis: Arc::default() };
        let timestamp = table.entry(node).or_insert_with(first).clone();
        timestamp.touch();
        timestamp
    }

    pub(crate) fn last(&self, node: NodeId) -> Option<Instant> {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let timestamp = table.get(&node)?;
        Some(timestamp.first + Duration::from_millis(timestamp.millis.load(Ordering::Relaxed)))
    }
}

impl LastSeen {
    pub(crate) fn touch(&self) {
        let millis = u64::try_from(self.first.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.millis.store(millis, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connections_of_a_member_share_one_timestamp() {
        let last_seen = LastSeenTable::default();
        assert_eq!(last_seen.last(1), None);
        let one = last_seen.track(1);
        let other = last_seen.track(1);
        tokio::time::advance(Duration::from_secs(5)).await;
        one.touch();
        let last = last_seen.last(1).unwrap();
        assert_eq!(last, Instant::now());
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(last_seen.last(1), Some(last), "no data has arrived since");
        other.touch();
        assert_eq!(last_seen.last(1), Some(Instant::now()));
    }
}
