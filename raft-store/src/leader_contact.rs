//! When a leader was last known to lead, as far as this node can tell.
//!
//! openraft names a leader until the vote changes, even one that died or that this node is cut off
//! from. Here another node counts as leader only while its messages arrive, and this node only
//! while a quorum answers it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model_types::NodeId;
use openraft::Instant as _;
use openraft::metrics::RaftMetrics;
use tokio::time::Instant;

use crate::types::TypeConfig;

#[derive(Debug, Default)]
pub(crate) struct LeaderContact(Mutex<Times>);

#[derive(Debug, Default)]
struct Times {
    /// The last message that a node sent as leader.
    message: Option<(NodeId, Instant)>,
    /// When any leader was last known to lead.
    led: Option<Instant>,
}

impl LeaderContact {
    /// A node sent a message as leader.
    pub(crate) fn record_message(&self, from: NodeId) {
        self.times().message = Some((from, Instant::now()));
    }

    /// A leader is known to lead now.
    pub(crate) fn record_leader(&self) {
        self.times().led = Some(Instant::now());
    }

    /// How long ago any leader was known to lead; `None` if none ever was.
    pub(crate) fn led_ago(&self) -> Option<Duration> {
        self.times().led.map(|at| at.elapsed())
    }

    /// How long ago the leader that openraft names last showed that it leads; `None` if it never
    /// did.
    pub(crate) fn silence(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Duration> {
        let leader = metrics.current_leader?;
        if leader != metrics.id {
            let message = self.times().message.filter(|(from, _)| from.0 == leader);
            return message.map(|(_, at)| at.elapsed());
        }
        let voters = metrics.membership_config.membership().get_joint_config();
        if voters.iter().all(|half| half.iter().all(|voter| *voter == leader)) {
            // The only voter is a quorum by itself.
            return Some(Duration::ZERO);
        }
        metrics.last_quorum_acked.map(|at| at.elapsed())
    }

    fn times(&self) -> MutexGuard<'_, Times> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
