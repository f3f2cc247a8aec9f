//! Limits failed logins with one token bucket per source address.
//!
//! Failures are not counted per principal, so an attacker cannot lock out a legitimate caller.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Each address earns one more failed login per interval.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of tracked addresses. All further addresses share one bucket.
const ADDRESSES_MAX: usize = 1 << 16;

#[derive(Debug)]
pub(crate) struct FailedLogins {
    burst: u32,
    /// Whether any address has recent failures. If none has, requests skip the lock.
    has_any: AtomicBool,
    buckets: Mutex<Buckets>,
}

#[derive(Debug, Default)]
struct Buckets {
    /// The time at which each address's token bucket will be full again.
    full_at: HashMap<Option<IpAddr>, Instant>,
    swept_at: Option<Instant>,
}

impl FailedLogins {
    pub(crate) fn new(burst: u32) -> Self {
        Self { burst, has_any: AtomicBool::new(false), buckets: Mutex::default() }
    }

    /// Whether `source` has used up its allowance of failed logins.
    pub(crate) fn is_throttled(
        &self,
        source: Option<IpAddr>,
        now: impl FnOnce() -> Instant,
    ) -> bool {
        if !self.has_any.load(Relaxed) {
            return false;
        }
        let now = now();
        let mut buckets = self.buckets();
        buckets.sweep(now);
        self.has_any.store(!buckets.full_at.is_empty(), Relaxed);
        buckets
            .full_at
            .get(&buckets.key(source))
            .is_some_and(|full_at| *full_at + REFILL_INTERVAL > now + REFILL_INTERVAL * self.burst)
    }

    /// Counts a failed login. Returns `false`, without counting, if the allowance is used up.
    pub(crate) fn take(&self, source: Option<IpAddr>, now: Instant) -> bool {
        if self.burst == 0 {
            return true;
        }
        let mut buckets = self.buckets();
        let key = buckets.key(source);
        let full_at = buckets.full_at.entry(key).or_insert(now);
        let then = (*full_at).max(now) + REFILL_INTERVAL;
        let is_taken = then <= now + REFILL_INTERVAL * self.burst;
        if is_taken {
            *full_at = then;
        }
        self.has_any.store(true, Relaxed);
        is_taken
    }

    fn buckets(&self) -> MutexGuard<'_, Buckets> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Buckets {
    /// Maps an address to its bucket. IPv6 addresses are grouped by /64, because one client usually
    /// controls the whole prefix.
    fn key(&self, source: Option<IpAddr>) -> Option<IpAddr> {
        let network = source.map(|source| match source.to_canonical() {
            IpAddr::V6(source) => Ipv6Addr::from_bits(source.to_bits() >> 64 << 64).into(),
            source @ IpAddr::V4(_) => source,
        });
        network
            .filter(|_| self.full_at.len() < ADDRESSES_MAX || self.full_at.contains_key(&network))
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| at + REFILL_INTERVAL <= now) {
            self.full_at.retain(|_, full_at| *full_at > now);
            self.swept_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(failures: &FailedLogins, source: &str, now: Instant) -> usize {
        (0..100).filter(|_| failures.take(source.parse().ok(), now)).count()
    }

    #[test]
    fn an_address_fails_twenty_times_and_then_once_a_second() {
        let failures = FailedLogins::new(20);
        let now = Instant::now();
        assert_eq!(taken(&failures, "192.0.2.1", now), 20);
        assert!(failures.is_throttled("192.0.2.1".parse().ok(), || now));
        assert!(!failures.is_throttled("192.0.2.2".parse().ok(), || now));
        assert!(!failures.is_throttled("192.0.2.1".parse().ok(), || now + REFILL_INTERVAL));
        assert_eq!(taken(&failures, "192.0.2.1", now + 3 * REFILL_INTERVAL), 3);
        assert_eq!(taken(&failures, "2001:db8::1", now), 20);
        assert_eq!(taken(&failures, "2001:db8::2", now), 0);
        assert_eq!(taken(&FailedLogins::new(0), "192.0.2.1", now), 100);
    }

    #[test]
    fn any_number_of_addresses_takes_bounded_memory() {
        let failures = FailedLogins::new(20);
        let now = Instant::now();
        for address in 0..70_000 {
            failures.take(Some(std::net::Ipv4Addr::from_bits(address).into()), now);
        }
        assert_eq!(failures.buckets().full_at.len(), ADDRESSES_MAX + 1);
        assert!(!failures.is_throttled(None, || now + 21 * REFILL_INTERVAL));
        assert!(failures.buckets().full_at.is_empty());
    }
}
