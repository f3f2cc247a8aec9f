//! Logs and counts invalid Raft messages, and recovers when members' terms have drifted so far
//! apart that they reject each other.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model_types::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::config::AddressBook;
use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::raft::{Raft, skip_to_term, term};
use crate::fencing::validation::{InvalidMessage, TERM_JUMP_MAX};
use crate::metrics::INVALID_MESSAGES;

/// The minimum time between two log lines about invalid messages.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct InvalidMessageMonitor {
    logged: Mutex<Option<Instant>>,
    term_rejected: Notify,
    members: Arc<dyn AddressBook>,
}

impl InvalidMessageMonitor {
    pub(crate) fn new(members: Arc<dyn AddressBook>) -> Self {
        Self { logged: Mutex::default(), term_rejected: Notify::new(), members }
    }

    pub(crate) fn record(&self, node: NodeId, why: InvalidMessage) {
        INVALID_MESSAGES.inc();
        if matches!(why, InvalidMessage::Term { .. }) {
            self.term_rejected.notify_waiters();
        }
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *logged = Some(Instant::now());
            let name = self.members.label(node).name;
            tracing::error!(%node, name, %why, "rejected an invalid Raft message from a member");
        }
    }

    /// Raises this node's term by `TERM_JUMP_MAX` if it has rejected a peer's term as too far ahead
    /// and then finds no leader.
    ///
    /// Members reject terms more than that limit above their own. By raising some members' terms
    /// repeatedly, a faulty member can make correct members reject each other. This task closes the
    /// gap, slowly enough that term numbers last for centuries.
    pub(crate) async fn close_term_gaps(
        self: Arc<Self>,
        raft: Raft,
        contact: Arc<LeaderContact>,
        wait_time: Duration,
    ) {
        loop {
            self.term_rejected.notified().await;
            sleep(wait_time).await;
            if contact.time_since_leader().is_none_or(|ago| ago >= wait_time) {
                let to = term(&raft).saturating_add(TERM_JUMP_MAX);
                tracing::warn!(
                    to,
                    "there is no leader and a member's term is far ahead: skipping terms"
                );
                if skip_to_term(&raft, to).await.is_err() {
                    return;
                }
            }
        }
    }
}
