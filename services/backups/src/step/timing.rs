//! Retry delays and ages that do not depend on a wall clock.

use std::time::Duration;

use model_types::Time;
use tokio::time::Instant;

const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Delays a retry by half of the time for which the attempts have failed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backoff {
    /// When the first failed attempt began.
    pub(super) since: Instant,
    pub(super) retry_at: Instant,
}

impl Backoff {
    /// Notes that the attempt that began at `started_at` has just failed.
    pub(super) fn after(previous: Option<Self>, started_at: Instant, now: Instant) -> Self {
        let since = previous.map_or(started_at, |previous| previous.since);
        Self { since, retry_at: now + ((now - since) / 2).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX) }
    }
}

/// Measures the age of something that has a cluster time. The replicated clock never goes back, so
/// it stands still after most voters' clocks were ahead. The age then keeps growing in monotonic time.
#[derive(Debug)]
pub(super) struct Age<K>(Option<(K, Instant, Duration)>);

impl<K: PartialEq> Age<K> {
    /// Returns the age of the thing `key` from the time `at`. A new key starts a new measurement.
    pub(super) fn of(&mut self, key: K, at: Time, cluster_time: Time, now: Instant) -> Duration {
        let age = Duration::from_millis(cluster_time.0.saturating_sub(at.0));
        self.0.take_if(|(known, ..)| *known != key);
        let (_, first_seen, age_then) = self.0.get_or_insert((key, now, age));
        age.max(*age_then + (now - *first_seen))
    }
}

impl<K> Default for Age<K> {
    fn default() -> Self {
        Self(None)
    }
}

/// Whether `time` is less than `limit` ago.
pub(super) fn is_within(time: Option<Instant>, limit: Duration, now: Instant) -> bool {
    time.is_some_and(|time| now - time < limit)
}
