//! Tracks whether this node was asked to drain, and whether it has permission to stop.

use std::sync::Mutex;
use std::time::Duration;

use model_types::{NodeId, Time};
use tokio::time::Instant;

use crate::lock::lock;
use crate::protocol::{DrainBlockers, DrainPhase, DrainStatus};

/// A drain request expires unless it is repeated within this time.
const DRAIN_REQUEST_TTL: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(crate) struct DrainState {
    /// Identifies this run of the process, so that other members can detect a restart.
    run: u64,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    requested_at: Option<Instant>,
    granted: bool,
    /// The node that most recently polled this node's drain status.
    last_poller: Option<NodeId>,
    blockers: Option<DrainBlockers>,
}

impl DrainState {
    pub(crate) fn new(started: Time) -> Self {
        Self { run: started.0, inner: Mutex::default() }
    }

    /// Returns whether this node has an unexpired drain request.
    pub(crate) fn is_requested(&self) -> bool {
        lock(&self.inner).is_requested()
    }

    /// Records a new drain request or renews the current one.
    pub(crate) fn request(&self) {
        let mut inner = lock(&self.inner);
        if !inner.is_requested() {
            *inner = Inner { last_poller: inner.last_poller, ..Inner::default() };
            tracing::info!("drain requested: this node now reports that it is not ready");
        }
        inner.requested_at = Some(Instant::now());
    }

    pub(crate) fn is_granted(&self) -> bool {
        let inner = lock(&self.inner);
        inner.is_requested() && inner.granted
    }

    pub(crate) fn record_poll(&self, node: NodeId) {
        lock(&self.inner).last_poller = Some(node);
    }

    /// Accepts permission to stop from `node`, unless another node, such as a new leader, has
    /// polled the drain status since.
    pub(crate) fn accept_grant_from(&self, node: NodeId) -> bool {
        let mut inner = lock(&self.inner);
        inner.granted |= inner.last_poller == Some(node);
        if inner.granted {
            inner.blockers = None;
        }
        inner.granted
    }

    pub(crate) fn set_blocked(&self, blockers: DrainBlockers) {
        let mut inner = lock(&self.inner);
        if inner.blockers.as_ref() != Some(&blockers) {
            let why = blockers.why.as_deref().unwrap_or_default();
            tracing::warn!(why, "drain requested, but this node cannot stop safely yet");
            inner.blockers = Some(blockers);
        }
    }

    /// Builds the drain status that this node reports to other members.
    pub(crate) fn status(&self, draining: bool) -> DrainStatus {
        let inner = lock(&self.inner);
        let intent = if draining || inner.is_requested() && inner.granted {
            DrainPhase::Stopping
        } else if inner.is_requested() {
            DrainPhase::Requested
        } else {
            DrainPhase::Idle
        };
        let blockers = inner.blockers.clone().filter(|_| intent == DrainPhase::Requested);
        DrainStatus { run: self.run, intent, waits: blockers }
    }
}

impl Inner {
    fn is_requested(&self) -> bool {
        self.requested_at.is_some_and(|at| at.elapsed() < DRAIN_REQUEST_TTL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_poller_can_grant_a_drain() {
        let drain_state = DrainState::new(Time(1));
        drain_state.request();
        drain_state.record_poll(NodeId(1));
        drain_state.record_poll(NodeId(2));
        assert!(!drain_state.accept_grant_from(NodeId(1)), "a newer leader has polled since");
        assert!(!drain_state.is_granted());
        assert!(drain_state.accept_grant_from(NodeId(2)));
        assert!(drain_state.is_granted());
    }

    #[tokio::test(start_paused = true)]
    async fn drain_request_expires_unless_repeated() {
        let drain_state = DrainState::new(Time(1));
        drain_state.record_poll(NodeId(1));
        drain_state.request();
        assert!(drain_state.accept_grant_from(NodeId(1)));
        let almost =
            DRAIN_REQUEST_TTL.checked_sub(Duration::from_millis(1)).expect("the TTL exceeds 1 ms");
        tokio::time::advance(almost).await;
        assert!(drain_state.is_granted());
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!drain_state.is_granted() && !drain_state.is_requested());
        drain_state.request();
        assert!(!drain_state.is_granted(), "a new request needs a new grant");
    }
}
