//! Returns the leadership to the preferred zone once a voter there has been healthy for a while.
//!
//! The wait doubles with each recent loss of the leadership, so an unstable zone does not make it
//! flap. Every node counts the losses, because any of them may be the next leader.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use model::view;
use model_types::{NodeId, Span};
use pipeline::Error;
use tokio::time::Instant;

use super::Leadership;
use crate::peer::client::PeerClient;
use crate::protocol::{ConditionRpc, PeerRpc};
use crate::status::condition::NodeCondition;
use crate::status::poller::BROADCAST_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const WAIT_MIN: Duration = Duration::from_secs(10);
const WAIT_MAX: Duration = Duration::from_mins(10);
/// The losses are forgotten after this long without another one.
const LOSS_MEMORY: Duration = Duration::from_mins(30);
/// A voter that is slow for longer than this is unhealthy.
const SLOW_GRACE_PERIOD: Duration = Duration::from_secs(3);
/// Members ping each other every two seconds, so a longer silence means a broken link.
const SILENCE_MAX: Span = Span(3_000);

#[derive(Clone, Debug)]
pub(crate) struct PreferredZone {
    pub(crate) leadership: Leadership,
    pub(crate) condition: NodeCondition,
    pub(crate) peer_client: PeerClient,
}

impl PreferredZone {
    pub(crate) async fn run(self) {
        let mut leader = self.leadership.watch();
        let mut history = ZoneHistory::default();
        loop {
            if let Err(error) = self.check(&mut history).await {
                tracing::debug!(%error, "cannot check the preferred zone");
            }
            tokio::select! {
                Ok(()) = leader.changed() => {}
                () = pipeline::next_poll(POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether a transfer to this node would succeed. Without a link to a quorum it would lose the
    /// election, and the cluster would have no leader meanwhile.
    pub(crate) fn can_lead(&self) -> bool {
        let handles = &self.leadership.handles;
        let now = handles.local.now();
        let is_in_contact = |node: &&NodeId| {
            **node == handles.local.node_id()
                || self.peer_client.last_heard(**node).is_some_and(|at| at.plus(SILENCE_MAX) > now)
        };
        let voters = handles.replica.status().voters;
        self.condition.is_fit_to_lead()
            && self.condition.is_settled()
            && voters.iter().all(|half| half.iter().filter(is_in_contact).count() > half.len() / 2)
    }

    async fn check(&self, history: &mut ZoneHistory) -> Result<(), Error> {
        let local = &self.leadership.handles.local;
        let zone = local.read(|view| view::preferred_zone(view))?;
        if history.zone != zone {
            *history = ZoneHistory { zone, ..ZoneHistory::default() };
        }
        if history.zone.is_none() {
            return Ok(());
        }
        if let Some(leader) = local.leader() {
            let member = local.read(|view| view::member(view, leader))?;
            let is_in_zone = member.is_some_and(|member| member.zone == history.zone);
            history.record_leader(is_in_zone, Instant::now());
        }
        let should_return = local.is_leader() && !history.has_leader;
        let voters = if should_return { self.poll_voters().await } else { BTreeMap::new() };
        if let Some(node) = history.next_leader(&voters, Instant::now()) {
            tracing::info!(zone = history.zone, "the leadership returns to the preferred zone");
            // If the transfer fails, the next check counts that as a loss.
            history.record_leader(true, Instant::now());
            self.leadership.hand_over_to(node).await;
        }
        Ok(())
    }

    async fn poll_voters(&self) -> BTreeMap<NodeId, Health> {
        let leadership = &self.leadership;
        let mut candidates = leadership.candidates();
        // A leader with a skewed clock would hand over again at once.
        candidates.retain(|voter| voter.is_preferred && !leadership.clocks.is_skewed(voter.node));
        let polls = candidates.into_iter().map(|voter| async move {
            let rpc = PeerRpc::Condition(ConditionRpc::CanLead);
            let reply = self.peer_client.rpc_with_timeout(voter.node, &rpc, BROADCAST_TIMEOUT);
            let health = match reply.await {
                Ok(true) if leadership.has_slower_disk(voter.node) => Health::Slow,
                Ok(true) => Health::Healthy,
                Err(_) if leadership.handles.replica.is_responding(voter.node) => Health::Slow,
                Ok(false) | Err(_) => Health::Unhealthy,
            };
            (voter.node, health)
        });
        join_all(polls).await.into_iter().collect()
    }
}

/// The result of one poll of a voter in the preferred zone.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Healthy,
    /// The voter responds to Raft, but its latest sync was slow or it did not answer the poll in
    /// time. That happens now and then on any busy machine, so it postpones a transfer, and restarts
    /// the wait only if it lasts.
    Slow,
    Unhealthy,
}

/// What this node has seen of the preferred zone since the setting last changed.
#[derive(Default)]
struct ZoneHistory {
    zone: Option<String>,
    /// Whether the last known leader is in the zone.
    has_leader: bool,
    /// When the zone last lost the leadership, and the wait that this loss imposed.
    last_loss: Option<(Instant, Duration)>,
    /// For each healthy voter, its first and its latest healthy poll.
    healthy_periods: BTreeMap<NodeId, Range<Instant>>,
}

impl ZoneHistory {
    fn record_leader(&mut self, is_in_zone: bool, now: Instant) {
        if self.has_leader && !is_in_zone {
            let recent = self.last_loss.filter(|(at, _)| now - *at < LOSS_MEMORY);
            self.last_loss =
                Some((now, recent.map_or(WAIT_MIN, |(_, wait)| WAIT_MAX.min(wait * 2))));
            self.healthy_periods.clear();
        }
        self.has_leader = is_in_zone;
    }

    /// Records the health of the zone's voters, and returns one that has been healthy for long
    /// enough. A voter that is missing from `voters` is unhealthy.
    fn next_leader(&mut self, voters: &BTreeMap<NodeId, Health>, now: Instant) -> Option<NodeId> {
        let next_period = |(node, health): (&NodeId, &Health)| {
            let period = self.healthy_periods.get(node).cloned();
            let period = match health {
                Health::Healthy => Some(period.map_or(now, |period| period.start)..now),
                Health::Slow => period.filter(|period| now - period.end <= SLOW_GRACE_PERIOD),
                Health::Unhealthy => None,
            };
            Some((*node, period?))
        };
        self.healthy_periods = voters.iter().filter_map(next_period).collect();
        let wait = self.last_loss.map_or(WAIT_MIN, |(_, wait)| wait);
        let mut periods = self.healthy_periods.iter();
        periods.find(|(_, period)| period.end - period.start >= wait).map(|(node, _)| *node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a zone with one voter, and returns the seconds at which the leadership returns.
    fn simulate(seconds: u64, health_at: impl Fn(u64) -> Health) -> Vec<u64> {
        let start = Instant::now();
        let mut history = ZoneHistory::default();
        let mut returns = Vec::new();
        for second in 0..seconds {
            let now = start + Duration::from_secs(second);
            let health = health_at(second);
            history.record_leader(history.has_leader && health != Health::Unhealthy, now);
            let voters = (!history.has_leader).then_some((NodeId(1), health)).into_iter().collect();
            if history.next_leader(&voters, now).is_some() {
                history.record_leader(true, now);
                returns.push(second);
            }
        }
        returns
    }

    fn returns(seconds: u64, is_healthy: impl Fn(u64) -> bool) -> Vec<u64> {
        let health_at =
            |second| if is_healthy(second) { Health::Healthy } else { Health::Unhealthy };
        simulate(seconds, health_at)
    }

    #[test]
    fn slow_voter_restarts_the_wait_only_if_it_stays_slow() {
        let returns = |is_slow: fn(u64) -> bool| {
            simulate(100, |second| if is_slow(second) { Health::Slow } else { Health::Healthy })
        };
        assert_eq!(returns(|second| second % 3 == 2), [10]);
        assert_eq!(returns(|second| (9..12).contains(&second)), [12]);
        assert_eq!(returns(|second| (9..13).contains(&second)), [23]);
        // The wait starts with the first healthy poll.
        assert_eq!(returns(|second| second < 2), [12]);
        // A slow disk that looks fast now and then does not get the leadership.
        assert_eq!(returns(|second| second % 5 != 0), [0; 0]);
    }

    #[test]
    fn leadership_returns_only_after_uninterrupted_health() {
        assert_eq!(returns(100, |_| true), [10]);
        assert_eq!(returns(100, |second| second != 9), [20]);
        assert_eq!(returns(3_600, |second| second % 10 != 0), [0; 0]);
    }

    #[test]
    fn zone_that_fails_every_minute_stops_getting_the_leadership() {
        assert_eq!(returns(7_200, |second| second % 60 != 59), [10, 70, 140, 220]);
    }

    #[test]
    fn old_losses_are_forgotten() {
        assert_eq!(
            returns(4_000, |second| ![99, 199, 2_999].contains(&second)),
            [10, 110, 220, 3_010]
        );
    }
}
