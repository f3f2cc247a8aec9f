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
use crate::consensus::network::Network;
use crate::consensus::raft::Raft;

pub(crate) struct Heartbeats {
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) every: Duration,
    /// How long the leader's lease lasts after a quorum last responded.
    pub(crate) lease: Duration,
}

/// Whether this node is the leader and, if so, whether it is in contact with a quorum.
enum Turn {
    Follows,
    Leads,
    /// This node is the leader, but no quorum has responded within the lease.
    Unheard(Voters),
}

/// The voter sets, each of which must supply a majority for a quorum, and this node's own ID.
struct Voters {
    me: u64,
    sets: Vec<BTreeSet<u64>>,
}

impl Heartbeats {
    /// Sends heartbeats whenever this node is the leader, until Raft stops.
    pub(crate) async fn keep(self) {
        let mut ticks = interval(self.every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The last time this node was a follower or reached a quorum with a probe.
        let mut heard = Instant::now();
        loop {
            ticks.tick().await;
            let Some(turn) = self.turn(heard) else { return };
            let is_heard = match &turn {
                Turn::Follows | Turn::Leads => true,
                Turn::Unheard(voters) => {
                    self.network.silent.store(true, Ordering::Relaxed);
                    self.reaches(voters).await
                }
            };
            self.network.silent.store(!is_heard, Ordering::Relaxed);
            if is_heard && !matches!(turn, Turn::Leads) {
                heard = Instant::now();
            }
            let leads = !matches!(turn, Turn::Follows);
            if leads && is_heard && self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    }

    /// Returns this node's leadership status, or `None` if Raft has stopped.
    fn turn(&self, heard: Instant) -> Option<Turn> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.as_ref().ok()?;
        if !metrics.state.is_leader() {
            return Some(Turn::Follows);
        }
        let silence = self.contact.silence(&metrics).unwrap_or(Duration::MAX);
        if silence.min(heard.elapsed()) <= self.lease {
            return Some(Turn::Leads);
        }
        let sets = metrics.membership_config.membership().get_joint_config().clone();
        Some(Turn::Unheard(Voters { me: metrics.id, sets }))
    }

    async fn reaches(&self, Voters { me, sets }: &Voters) -> bool {
        let mut asked = JoinSet::new();
        for voter in sets.iter().flatten().copied().collect::<BTreeSet<_>>() {
            let (network, lease, is_me) = (self.network.clone(), self.lease, voter == *me);
            asked.spawn(async move {
                let answers = is_me || network.ask_storage(voter, lease).await.is_some();
                answers.then_some(voter)
            });
        }
        let mut there = BTreeSet::new();
        while let Some(answer) = asked.join_next().await {
            there.extend(answer.ok().flatten());
            if sets.iter().all(|set| set.intersection(&there).count() > set.len() / 2) {
                return true;
            }
        }
        false
    }
}
