//! Restores the order of a leader's overlapping `AppendEntries` requests on a follower.
//!
//! The transport handles each request in its own task, so a request can overtake its predecessor.
//! It would then conflict with the log, and the leader would conclude that this follower has lost
//! entries that it acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use model_types::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

/// How long a request waits for its predecessor, which may have been lost with a connection.
const PREDECESSOR_TIMEOUT: Duration = Duration::from_secs(1);

/// The place of a request among those that overlap. Sent between nodes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) struct AppendPosition {
    /// The leader starts a new sequence, with a higher number, whenever it has no entries in flight.
    pub(crate) sequence: u64,
    /// How many requests of the sequence precede this one.
    pub(crate) offset: u64,
}

impl AppendPosition {
    pub(crate) fn next(self) -> Self {
        Self { offset: self.offset.saturating_add(1), ..self }
    }
}

/// The term and the position of the next request from each leader. A leader that restarts numbers
/// its sequences anew, but in a higher term.
#[derive(Debug, Default)]
pub(crate) struct AppendOrder(watch::Sender<BTreeMap<NodeId, (u64, AppendPosition)>>);

/// Holds back a request's successor until it is dropped.
pub(crate) struct AppendTurn {
    order: Arc<AppendOrder>,
    leader: NodeId,
    next: (u64, AppendPosition),
}

impl AppendOrder {
    /// Waits until Raft has received the request's predecessor, and returns `None` on a timeout.
    pub(crate) async fn wait_for_turn(
        self: &Arc<Self>,
        leader: NodeId,
        term: u64,
        position: AppendPosition,
    ) -> Option<AppendTurn> {
        if position.offset > 0 {
            let mut expected = self.0.subscribe();
            let is_due = expected.wait_for(|next| next.get(&leader) >= Some(&(term, position)));
            timeout(PREDECESSOR_TIMEOUT, is_due).await.ok()?.ok()?;
        }
        Some(AppendTurn { order: Arc::clone(self), leader, next: (term, position.next()) })
    }
}

impl AppendTurn {
    /// Yields `request`, and ends the turn when the consumer asks for more. `Raft::stream_append`
    /// does that once it has queued the request, long before the entries are on disk.
    pub(crate) fn yield_then_end<T>(self, request: T) -> impl Stream<Item = T> {
        let mut turn = Some(self);
        stream::iter([request]).chain(stream::poll_fn(move |_| {
            drop(turn.take());
            Poll::Ready(None)
        }))
    }
}

impl Drop for AppendTurn {
    fn drop(&mut self) {
        self.order.0.send_modify(|expected| {
            let next = expected.entry(self.leader).or_insert(self.next);
            *next = self.next.max(*next);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use futures_util::future::join_all;

    use super::*;

    /// Returns the requests, as term, sequence and offset, in the order in which they get a turn.
    async fn served(arrivals: &[(u64, u64, u64)]) -> Vec<(u64, u64, u64)> {
        let order = Arc::<AppendOrder>::default();
        let served = Mutex::new(Vec::new());
        join_all(arrivals.iter().map(async |&(term, sequence, offset)| {
            let position = AppendPosition { sequence, offset };
            if let Some(_turn) = order.wait_for_turn(NodeId(1), term, position).await {
                served.lock().unwrap().push((term, sequence, offset));
            }
        }))
        .await;
        served.into_inner().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_served_after_its_predecessor_or_not_at_all() {
        let [first, second, third] = [0, 1, 2].map(|offset| (2, 7, offset));
        assert_eq!(served(&[third, second, first]).await, [first, second, third]);
        assert_eq!(served(&[first, third]).await, [first]);
        // An earlier sequence or term, whose first request comes late, has no influence.
        for earlier in [(2, 6, 0), (1, 9, 0)] {
            assert_eq!(served(&[second, earlier, first]).await, [earlier, first, second]);
            assert_eq!(served(&[first, earlier, second]).await, [first, earlier, second]);
        }
    }
}
