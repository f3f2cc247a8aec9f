//! Publishes the current leader and term, and raises a fatal error if openraft stops unexpectedly.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model_types::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::raft::Raft;
use crate::disk_budget::DiskBudget;
use crate::fatal::FatalSignal;
use crate::metrics::RAFT_LEADER_CONTACT;

/// The term and its leader, if one is known.
pub(crate) type CurrentLeader = Option<(u64, NodeId)>;

pub(crate) struct LeaderWatch {
    pub(crate) raft: Raft,
    pub(crate) leader: watch::Sender<CurrentLeader>,
    pub(crate) contact: Arc<LeaderContact>,
    /// After this long without contact, the leader is reported as unknown.
    pub(crate) contact_timeout: Duration,
    /// Tracks whether a quorum of voters has free disk space. This task updates its list of voters
    /// when membership or leadership changes.
    pub(crate) budget: Arc<DiskBudget>,
    pub(crate) fatal: FatalSignal,
    /// Whether the replica is shutting down.
    pub(crate) shutting_down: Arc<AtomicBool>,
}

impl LeaderWatch {
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut roles = self.raft.server_metrics();
        // The leader that openraft reports, and since when. A new leader gets a grace period to
        // send its first message.
        let mut reported = (None, Instant::now());
        loop {
            let (live_leader, silence, running) = {
                let metrics = metrics.borrow_and_update();
                if metrics.state.is_leader() {
                    let membership = metrics.membership_config.membership();
                    self.budget.voters().set_voters(metrics.id, membership.get_joint_config());
                } else {
                    self.budget.voters().clear();
                }
                let leader = metrics.current_leader.map(|id| (metrics.current_term, NodeId(id)));
                if reported.0 != leader {
                    reported = (leader, Instant::now());
                }
                let silence = self.contact.time_since_contact(&metrics);
                let silence = silence.unwrap_or(Duration::MAX).min(reported.1.elapsed());
                // Raft reports a new term only once it is on disk. Until then, requests can be forwarded.
                let newer = self.contact.leader_after(metrics.current_term, self.contact_timeout);
                let live_leader = newer.or(leader.filter(|_| silence < self.contact_timeout));
                (
                    live_leader,
                    if newer.is_some() { Duration::ZERO } else { silence },
                    metrics.running_state.clone(),
                )
            };
            if let Err(error) = running {
                if !matches!(error, openraft::errors::Fatal::Stopped) {
                    self.fatal.raise(format!("raft has stopped: {error}"));
                }
                break;
            }
            RAFT_LEADER_CONTACT.set(live_leader.is_some());
            if live_leader.is_some() {
                self.contact.record_leader();
            }
            self.leader
                .send_if_modified(|before| std::mem::replace(before, live_leader) != live_leader);
            // The full metrics change several times for each commit, so with a live leader watch
            // only votes, roles and membership. Nothing changes when a leader goes silent, so also
            // recheck on a timer.
            let recheck = self.contact_timeout / 4;
            let changed = if live_leader.is_some() {
                timeout(recheck.min(self.contact_timeout.saturating_sub(silence)), roles.changed())
                    .await
            } else {
                timeout(recheck, metrics.changed()).await
            };
            match changed {
                Ok(Ok(())) | Err(_) => {}
                // If openraft stopped with an error, the next iteration handles it. Without one,
                // and outside shutdown, a closed channel means that openraft panicked.
                Ok(Err(_)) => {
                    if metrics.borrow_watched().running_state.is_err() {
                        continue;
                    }
                    if !self.shutting_down.load(Ordering::Relaxed) {
                        self.fatal.raise("raft has panicked");
                    }
                    break;
                }
            }
        }
        self.leader.send_replace(None);
    }
}
