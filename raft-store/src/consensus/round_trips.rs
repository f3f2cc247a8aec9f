//! Estimates the network's round trip to each member from the heartbeats, and the time of its
//! disk's syncs from the appends.
//!
//! The estimate is the fastest recent heartbeat, so that a busy member does not look distant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// With a shorter round trip, overlapping requests cost more CPU time than they save in waiting.
const DISTANT_MIN: Duration = Duration::from_millis(2);
/// A heartbeat counts for between one and two of these periods.
const PERIOD: Duration = Duration::from_secs(1);
/// Timeouts grow with a member's sync time, and must stay bounded if it never responds.
const SYNC_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    members: Mutex<BTreeMap<u64, FastestHeartbeats>>,
    syncs: Mutex<BTreeMap<u64, Duration>>,
    /// The round trip to a distant quorum in microseconds, or 0.
    quorum: AtomicU64,
}

#[derive(Clone, Copy, Debug)]
struct FastestHeartbeats {
    period_start: Instant,
    current: Duration,
    previous: Duration,
}

impl FastestHeartbeats {
    fn is_recent(&self) -> bool {
        self.period_start.elapsed() < 2 * PERIOD
    }
}

impl RoundTrips {
    /// Records how long a member took to acknowledge entries.
    pub(crate) fn record_append(&self, member: u64, time: Duration) {
        let network = self.members().get(&member).map_or_default(|fastest| fastest.current);
        let sync_time = time.saturating_sub(network).min(SYNC_TIME_MAX);
        self.syncs().insert(member, sync_time);
    }

    /// Returns the time of a member's latest sync, or zero if this node has never sent it entries.
    pub(crate) fn sync_time(&self, member: u64) -> Duration {
        self.syncs().get(&member).copied().unwrap_or_default()
    }

    fn syncs(&self) -> MutexGuard<'_, BTreeMap<u64, Duration>> {
        self.syncs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, member: u64, round_trip: Duration) {
        let mut members = self.members();
        let fastest = match members.get(&member).copied().filter(FastestHeartbeats::is_recent) {
            Some(old) if old.period_start.elapsed() < PERIOD => {
                FastestHeartbeats { current: old.current.min(round_trip), ..old }
            }
            old => FastestHeartbeats {
                period_start: Instant::now(),
                current: round_trip,
                previous: old.map_or(round_trip, |old| old.current),
            },
        };
        members.insert(member, fastest);
    }

    /// The round trip to `member`, or `None` if it is near or has not responded recently.
    pub(crate) fn of_distant(&self, member: u64) -> Option<Duration> {
        self.of(member).filter(|round_trip| *round_trip >= DISTANT_MIN)
    }

    /// The round trip to the nearest quorum as of the last [`Self::update_quorum`], or `None` if
    /// that quorum is near or unknown.
    pub(crate) fn of_distant_quorum(&self) -> Option<Duration> {
        let round_trip = Duration::from_micros(self.quorum.load(Ordering::Relaxed));
        (round_trip >= DISTANT_MIN).then_some(round_trip)
    }

    /// `voters` has one set, or two during joint consensus.
    pub(crate) fn update_quorum(&self, own_id: u64, voters: &[BTreeSet<u64>]) {
        let of_majority = |set: &BTreeSet<u64>| {
            let of =
                |voter: &u64| if *voter == own_id { Some(Duration::ZERO) } else { self.of(*voter) };
            let mut round_trips: Vec<_> = set.iter().filter_map(of).collect();
            round_trips.sort_unstable();
            round_trips.get(set.len() / 2).copied()
        };
        let slowest = voters.iter().filter_map(of_majority).max().unwrap_or_default();
        self.quorum.store(u64::try_from(slowest.as_micros()).unwrap_or(0), Ordering::Relaxed);
    }

    fn of(&self, member: u64) -> Option<Duration> {
        let fastest = self.members().get(&member).copied().filter(FastestHeartbeats::is_recent)?;
        Some(fastest.current.min(fastest.previous))
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<u64, FastestHeartbeats>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_is_distant_once_all_recent_heartbeats_were_slow() {
        let round_trips = RoundTrips::default();
        round_trips.record(2, millis(1));
        for expected in [None, None, Some(millis(30))] {
            round_trips.record(2, millis(40));
            round_trips.record(2, millis(30));
            assert_eq!(round_trips.of_distant(2), expected);
            advance(PERIOD).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_quorum_consists_of_the_nearest_voters_that_respond() {
        let round_trips = RoundTrips::default();
        let quorum = |members: &[(u64, u64)], voters: &[u64]| {
            for (member, time) in members {
                round_trips.record(*member, millis(*time));
            }
            round_trips.update_quorum(1, &[voters.iter().copied().collect()]);
            round_trips.of_distant_quorum()
        };
        let two_sites = [(2, 1), (3, 10), (4, 11), (5, 50)];
        assert_eq!(quorum(&two_sites, &[1, 2, 3]), None);
        assert_eq!(quorum(&two_sites, &[1, 2, 3, 4, 5]), Some(millis(10)));
        advance(2 * PERIOD).await;
        assert_eq!(quorum(&[(2, 1), (5, 50)], &[1, 2, 3, 4, 5]), Some(millis(50)));
    }
}
