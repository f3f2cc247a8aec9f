//! Explains in the log and to `strongroom health` why this node has no leader.
//!
//! The monitor of the members runs only on the leader, so it cannot report this.

use std::sync::Arc;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::{Instant, sleep};

use crate::handles::Handles;
use crate::membership::roster::Roster;
use crate::status::condition::NodeCondition;
use crate::status::poller::StatusPoller;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long after startup to wait before reporting a missing leader, since nodes that start
/// together need a moment to find each other.
const START_GRACE: Duration = Duration::from_secs(3);
const LOG_INTERVAL: Duration = Duration::from_mins(1);

const NO_LEADER: &str = "no leader has reached this node, although a majority of the voters respond. If this \
                         lasts, check that they can connect to its `peers.advertise`, and run \
                         `strongroom status --stale`";

#[derive(Debug)]
pub(crate) struct OutageReporter {
    pub(crate) handles: Handles,
    pub(crate) roster: Arc<Roster>,
    pub(crate) status_poller: StatusPoller,
    pub(crate) condition: NodeCondition,
}

impl OutageReporter {
    pub(crate) async fn run(self) {
        sleep(START_GRACE).await;
        loop {
            if self.is_leaderless() {
                self.report_until_over().await;
            }
            pipeline::next_poll(POLL_INTERVAL).await;
        }
    }

    /// Returns whether to report a missing leader. Nodes that have not joined yet or were removed
    /// report their own messages instead.
    fn is_leaderless(&self) -> bool {
        self.condition.health().leader.is_none()
            && self.condition.exclusion_reason().is_none()
            && !self.condition.is_draining()
            && !self.handles.replica.status().voters.is_empty()
    }

    async fn report_until_over(&self) {
        let started_at = Instant::now();
        let mut logged = None;
        let mut log_again = started_at + LOG_INTERVAL;
        while self.is_leaderless() {
            let lost_quorum = self.lost_quorum().await;
            // Log a lost quorum immediately. If a quorum is reachable, the cause is usually an
            // election or a stale DNS cache, and resolves itself.
            let is_new_loss = lost_quorum.is_some() && lost_quorum != logged;
            let reason = lost_quorum.unwrap_or_else(|| NO_LEADER.to_owned());
            if is_new_loss || Instant::now() >= log_again {
                tracing::warn!("{reason}");
                (logged, log_again) = (Some(reason.clone()), Instant::now() + LOG_INTERVAL);
            }
            self.condition.set_outage_reason(Some(reason));
            pipeline::next_poll(POLL_INTERVAL).await;
        }
        self.condition.set_outage_reason(None);
        if let Some(leader) = logged.and(self.condition.health().leader) {
            let name = self.handles.local.node_label(leader).name;
            tracing::info!(%leader, name, seconds = started_at.elapsed().as_secs(), "this node has a leader again");
        }
    }

    /// Describes the outage if this node cannot reach a quorum. A joint configuration needs a
    /// majority in both voter sets.
    async fn lost_quorum(&self) -> Option<String> {
        let statuses = self.status_poller.statuses().await;
        let is_unreachable = |node: &&NodeId| !statuses.get(node).is_some_and(Result::is_ok);
        let name = |node: &NodeId| {
            self.roster
                .peer(*node)
                .map_or_else(|| format!("node {node}"), |peer| peer.statement.name)
        };
        self.handles.replica.status().voters.iter().find_map(|voters| {
            let unresponsive: Vec<_> = voters.iter().filter(is_unreachable).map(name).collect();
            let total = voters.len();
            let needed = voters.len() / 2 + 1;
            let responding = total - unresponsive.len();
            (responding < needed).then(|| {
                format!(
                    "no quorum: this node reaches {responding} of {total} voters and needs {needed}; no \
                     response from {}. Start those nodes or repair the network. If they are lost for good, \
                     see `strongroom recover --help`",
                    unresponsive.join(", ")
                )
            })
        })
    }
}
