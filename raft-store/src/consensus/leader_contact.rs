//! Tracks when this node last had evidence of a live leader.
//!
//! openraft keeps reporting a leader until the vote changes, even if that leader is dead or
//! unreachable. Here a remote leader counts only while its messages arrive, and this node counts as
//! leader only while a quorum responds to it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model_types::NodeId;
use openraft::Instant as _;
use openraft::metrics::RaftMetrics;
use tokio::time::Instant;

use crate::types::TypeConfig;

#[derive(Debug, Default)]
pub(crate) struct LeaderContact(Mutex<ContactTimes>);

#[derive(Debug, Default)]
struct ContactTimes {
    /// The sender and arrival time of the last message from a leader.
    message: Option<(NodeId, Instant)>,
    /// The term of that message.
    term: u64,
    /// The commit index in that message.
    committed: Option<u64>,
    /// The last time this node knew of a live leader.
    leader_seen: Option<Instant>,
}

impl LeaderContact {
    /// Records that a message has just arrived from leader `from`, with this commit index.
    pub(crate) fn record_message(&self, from: NodeId, term: u64, committed: u64) {
        let mut times = self.times();
        times.term = term;
        (times.message, times.committed) = (Some((from, Instant::now())), Some(committed));
    }

    /// Returns when the last message from a leader arrived, if `leader` sent it.
    pub(crate) fn last_message_from(&self, leader: u64) -> Option<Instant> {
        self.times().message.filter(|(from, _)| from.0 == leader).map(|(_, at)| at)
    }

    /// Returns the sender of the last message and its term, if that is after `term`.
    pub(crate) fn leader_after(&self, term: u64, age_max: Duration) -> Option<(u64, NodeId)> {
        let times = self.times();
        let (from, at) = times.message?;
        (times.term > term && at.elapsed() < age_max).then_some((times.term, from))
    }

    /// Returns the commit index in the last message from a leader.
    pub(crate) fn leader_commit(&self) -> Option<u64> {
        self.times().committed
    }

    /// Records that the cluster has a live leader right now.
    pub(crate) fn record_leader(&self) {
        self.times().leader_seen = Some(Instant::now());
    }

    /// Returns the time since this node last knew of a live leader, or `None` if it never has.
    pub(crate) fn time_since_leader(&self) -> Option<Duration> {
        self.times().leader_seen.map(|at| at.elapsed())
    }

    /// Returns the time since the current leader's last message or, if this node is the leader,
    /// since a quorum last responded. Returns `None` if there has been no such contact.
    pub(crate) fn time_since_contact(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Duration> {
        let leader = metrics.current_leader?;
        if leader != metrics.id {
            return self.last_message_from(leader).map(|at| at.elapsed());
        }
        let voters = metrics.membership_config.membership().get_joint_config();
        if voters.iter().all(|voter_set| voter_set.iter().all(|voter| *voter == leader)) {
            // The only voter is a quorum by itself.
            return Some(Duration::ZERO);
        }
        metrics.last_quorum_acked.map(|at| at.elapsed())
    }

    fn times(&self) -> MutexGuard<'_, ContactTimes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
