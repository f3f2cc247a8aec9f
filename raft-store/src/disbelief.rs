//! What follows when a member says something [`Incredible`]: a line in the log, and a way out of
//! terms that have drifted apart.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model_types::NodeId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::credibility::{Incredible, TERM_LEAP_MAX};
use crate::leader_contact::LeaderContact;
use crate::metrics::INCREDIBLE_MESSAGES;
use crate::raft::{Raft, skip_to_term, term};

/// Between two lines in the log.
const QUIET: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Disbelief {
    logged: Mutex<Option<Instant>>,
    far_term: Notify,
}

impl Disbelief {
    pub(crate) fn record(&self, node: NodeId, why: Incredible) {
        INCREDIBLE_MESSAGES.inc();
        if matches!(why, Incredible::Term { .. }) {
            self.far_term.notify_waiters();
        }
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.is_none_or(|at| at.elapsed() >= QUIET) {
            *logged = Some(Instant::now());
            tracing::error!(%node, %why, "a member's message is refused");
        }
    }

    /// Leap by leap, a faulty member can drive the terms of correct ones so far apart that they
    /// refuse each other. So a node that refuses a term and finds no leader makes one leap itself.
    /// At this pace the terms last for centuries.
    pub(crate) async fn close_gaps(
        self: Arc<Self>,
        raft: Raft,
        contact: Arc<LeaderContact>,
        patience: Duration,
    ) {
        loop {
            self.far_term.notified().await;
            sleep(patience).await;
            if contact.led_ago().is_none_or(|ago| ago >= patience) {
                let to = term(&raft).saturating_add(TERM_LEAP_MAX);
                tracing::warn!(
                    to,
                    "nobody leads, and a member's term is far ahead: skipping terms"
                );
                if skip_to_term(&raft, to).await.is_err() {
                    return;
                }
            }
        }
    }
}
