//! The leader's in-memory record of granted drains and unreachable members. Losing it can delay a
//! drain, but cannot cost the quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

use crate::protocol::{Intent, Leave};
use crate::status::poller::NodeView;

/// A member that has been unreachable for this long is considered down, not just slow.
const SILENT: Duration = Duration::from_secs(10);
/// How long to remember the drain grant of an unreachable member. By then it should have restarted
/// or been removed; otherwise an operator must step in.
const BACK: Duration = Duration::from_mins(3);

/// Tracks which members have permission to stop and which are unreachable.
#[derive(Debug, Default)]
pub(crate) struct Book {
    /// The members with permission to stop, which they may not have received yet, and the run ID of
    /// the process that asked.
    let_go: BTreeMap<NodeId, u64>,
    /// The unreachable members, with the times of the first and the latest failed poll.
    silent: BTreeMap<NodeId, (Instant, Instant)>,
}

impl Book {
    /// Grants permission to stop to the member's process with the ID `run`.
    pub(crate) fn let_go(&mut self, node: NodeId, run: u64) {
        self.let_go.insert(node, run);
    }

    pub(crate) fn was_let_go(&self, node: NodeId) -> bool {
        self.let_go.contains_key(&node)
    }

    pub(crate) fn hear(&mut self, nodes: &[NodeView], said: &BTreeMap<NodeId, Leave>) {
        let now = Instant::now();
        let silent = nodes.iter().filter(|view| view.status.is_none());
        let since = |node: NodeId| match self.silent.get(&node) {
            // Keep the outage's start time only if the last poll was recent. After a long gap, the
            // member may have been up in between.
            Some((since, seen)) if now - *seen < SILENT => *since,
            Some(_) | None => now,
        };
        self.silent = silent.map(|view| (view.node, (since(view.node), now))).collect();
        // Also record drains granted by an earlier leader, because those members cannot report them
        // once they have stopped.
        let released = said.iter().filter(|(_, said)| said.intent == Intent::Goes);
        self.let_go.extend(released.map(|(node, said)| (*node, said.run)));
        let silent = &self.silent;
        self.let_go.retain(|node, run| match said.get(node) {
            // Drop the drain grant if the member has restarted (a new run ID) or is no longer
            // draining.
            Some(said) => said.run == *run && said.intent != Intent::Stays,
            None => silent.get(node).is_some_and(|(since, seen)| *seen - *since < BACK),
        });
    }

    pub(crate) fn is_gone(&self, node: NodeId) -> bool {
        self.silent.get(&node).is_some_and(|(since, seen)| *seen - *since >= SILENT)
    }
}
