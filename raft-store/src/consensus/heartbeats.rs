//! Sends the leader's heartbeats, and suspends them while no quorum responds.
//!
//! openraft uses its heartbeat interval as the response timeout too, and a leader that gets no
//! responses cannot serve requests. That interval is therefore set as long as the election timeout
//! allows, and this module triggers heartbeats more often.
//!
//! A follower that receives a heartbeat denies votes for a while. A leader that reaches only a
//! minority could thus prevent the election of a better-connected node. Such a leader stops its
//! heartbeats, and probes the voters with an RPC that does not affect elections until a quorum
//! responds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::consensus::leader_contact::LeaderContact;
use crate::consensus::network::RaftTransport;
use crate::consensus::raft::{Raft, is_quorum};

pub(crate) struct HeartbeatSender {
    pub(crate) raft: Raft,
    pub(crate) network: RaftTransport,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) period: Duration,
    /// How long the leader's lease lasts after a quorum last responded.
    pub(crate) lease: Duration,
}

/// Whether this node is the leader and, if so, whether it is in contact with a quorum.
enum LeadershipStatus {
    Follower,
    Leader,
    /// This node is the leader, but no quorum has responded within the lease.
    QuorumLost(VoterSets),
}

/// This node's ID and the cluster's voters: one set, or two during joint consensus. A quorum needs
/// a majority of each set.
struct VoterSets {
    own_id: u64,
    sets: Vec<BTreeSet<u64>>,
}

impl HeartbeatSender {
    /// Sends heartbeats whenever this node is the leader, until Raft stops.
    pub(crate) async fn run(self) {
        let mut ticks = interval(self.period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The last time this node was a follower or reached a quorum with a probe.
        let mut last_contact = Instant::now();
        loop {
            ticks.tick().await;
            let Some(status) = self.leadership_status(last_contact) else { return };
            let has_quorum = match &status {
                LeadershipStatus::Follower | LeadershipStatus::Leader => true,
                LeadershipStatus::QuorumLost(voters) => {
                    self.network.heartbeats_paused.store(true, Ordering::Relaxed);
                    self.probe_quorum(voters).await
                }
            };
            self.network.heartbeats_paused.store(!has_quorum, Ordering::Relaxed);
            if has_quorum && !matches!(status, LeadershipStatus::Leader) {
                last_contact = Instant::now();
            }
            let is_leader = !matches!(status, LeadershipStatus::Follower);
            if is_leader {
                self.update_quorum_round_trip();
            }
            if is_leader && has_quorum && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    }

    fn update_quorum_round_trip(&self) {
        if self.network.members_keep_order() {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let voters = metrics.membership_config.membership().get_joint_config();
            self.network.round_trips.update_quorum(metrics.id, voters);
        }
    }

    /// Returns this node's leadership status, or `None` if Raft has stopped.
    fn leadership_status(&self, last_contact: Instant) -> Option<LeadershipStatus> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.as_ref().ok()?;
        if !metrics.state.is_leader() {
            return Some(LeadershipStatus::Follower);
        }
        let silence = self.contact.time_since_contact(&metrics).unwrap_or(Duration::MAX);
        if silence.min(last_contact.elapsed()) <= self.lease {
            return Some(LeadershipStatus::Leader);
        }
        let sets = metrics.membership_config.membership().get_joint_config().clone();
        Some(LeadershipStatus::QuorumLost(VoterSets { own_id: metrics.id, sets }))
    }

    async fn probe_quorum(&self, VoterSets { own_id, sets }: &VoterSets) -> bool {
        let mut probes = JoinSet::new();
        for voter in sets.iter().flatten().copied().collect::<BTreeSet<_>>() {
            let network = self.network.clone();
            let lease = self.lease;
            let is_me = voter == *own_id;
            probes.spawn(async move {
                let responds = is_me || network.request_disk_status(voter, lease).await.is_some();
                responds.then_some(voter)
            });
        }
        let mut reachable = BTreeSet::new();
        while let Some(response) = probes.join_next().await {
            reachable.extend(response.ok().flatten());
            if is_quorum(sets, |voter| reachable.contains(voter)) {
                return true;
            }
        }
        false
    }
}
