//! The leader's in-memory record of granted drains and unreachable members. Losing it can delay a
//! drain, but cannot cost the quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use crate::protocol::{DrainPhase, DrainStatus};
use crate::status::poller::NodeView;

/// A member that has been unreachable for this long is considered down, not just slow.
const DOWN_THRESHOLD: Duration = Duration::from_secs(10);
/// How long to remember that a now unreachable member was given permission to stop. By then it
/// should have restarted or been removed; otherwise an operator must step in.
const RESTART_TIMEOUT: Duration = Duration::from_mins(3);

/// Tracks which members have permission to stop and which are unreachable.
#[derive(Debug, Default)]
pub(crate) struct DrainTracker {
    /// The members that were given permission to stop, even if the reply has not reached them yet.
    /// The value identifies the member's process, so that the permission ends when it restarts.
    grant: BTreeMap<NodeId, u64>,
    /// The unreachable members, with the times of the first and the latest failed poll.
    unreachable: BTreeMap<NodeId, (Instant, Instant)>,
}

impl DrainTracker {
    /// Grants permission to stop to the member's process with the ID `run`.
    pub(crate) fn grant(&mut self, node: NodeId, run: u64) {
        self.grant.insert(node, run);
    }

    pub(crate) fn is_granted(&self, node: NodeId) -> bool {
        self.grant.contains_key(&node)
    }

    pub(crate) fn update(&mut self, nodes: &[NodeView], reported: &BTreeMap<NodeId, DrainStatus>) {
        let now = Instant::now();
        let unresponsive = nodes.iter().filter(|view| view.status.is_none());
        let since = |node: NodeId| match self.unreachable.get(&node) {
            // Keep the outage's start time only if the last poll was recent. After a long gap, the
            // member may have been up in between.
            Some((since, last_poll)) if now - *last_poll < DOWN_THRESHOLD => *since,
            Some(_) | None => now,
        };
        self.unreachable = unresponsive.map(|view| (view.node, (since(view.node), now))).collect();
        // Also remember members that an earlier leader allowed to stop. Only the members themselves
        // report this, and they cannot once they have stopped.
        let stopping =
            reported.iter().filter(|(_, reported)| reported.intent == DrainPhase::Stopping);
        self.grant.extend(stopping.map(|(node, reported)| (*node, reported.run)));
        let unresponsive = &self.unreachable;
        self.grant.retain(|node, run| match reported.get(node) {
            // Forget a member's permission to stop if the member has restarted (its `run` ID
            // changed) or no longer wants to stop.
            Some(reported) => reported.run == *run && reported.intent != DrainPhase::Idle,
            None => unresponsive
                .get(node)
                .is_some_and(|(since, last_poll)| *last_poll - *since < RESTART_TIMEOUT),
        });
    }

    pub(crate) fn is_down(&self, node: NodeId) -> bool {
        self.unreachable
            .get(&node)
            .is_some_and(|(since, last_poll)| *last_poll - *since >= DOWN_THRESHOLD)
    }
}
