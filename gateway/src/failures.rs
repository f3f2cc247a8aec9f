//! Credentials that were refused, counted by the address that showed them.
//!
//! Nothing is counted by principal, so there is no lockout that a stranger could provoke.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// What one failure costs.
const EACH: Duration = Duration::from_secs(1);
/// Addresses that are told apart. The rest count as one.
const ADDRESSES_MAX: usize = 1 << 16;

#[derive(Debug)]
pub(crate) struct Failures {
    most: u32,
    /// So that requests take no lock while nobody fails.
    has_any: AtomicBool,
    debts: Mutex<Debts>,
    /// When the last catching up with the leader began. Those who came before it share it.
    pub(crate) caught_up: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Debts {
    /// When the failures of each are paid for.
    until: HashMap<Option<IpAddr>, Instant>,
    swept_at: Option<Instant>,
}

impl Failures {
    pub(crate) fn new(most: u32) -> Self {
        let (has_any, debts, caught_up) = Default::default();
        Self { most, has_any, debts, caught_up }
    }

    /// Whether the next failure from there is one too many.
    pub(crate) fn is_spent(&self, source: Option<IpAddr>, now: impl FnOnce() -> Instant) -> bool {
        if !self.has_any.load(Relaxed) {
            return false;
        }
        let (now, mut debts) = (now(), self.debts());
        debts.sweep(now);
        self.has_any.store(!debts.until.is_empty(), Relaxed);
        debts
            .until
            .get(&debts.key(source))
            .is_some_and(|until| *until + EACH > now + EACH * self.most)
    }

    /// Counts one, unless it is one too many.
    pub(crate) fn take(&self, source: Option<IpAddr>, now: Instant) -> bool {
        if self.most == 0 {
            return true;
        }
        let mut debts = self.debts();
        let key = debts.key(source);
        let until = debts.until.entry(key).or_insert(now);
        let then = (*until).max(now) + EACH;
        let is_taken = then <= now + EACH * self.most;
        if is_taken {
            *until = then;
        }
        self.has_any.store(true, Relaxed);
        is_taken
    }

    fn debts(&self) -> MutexGuard<'_, Debts> {
        self.debts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Debts {
    /// Whoever has one IPv6 address has a /64.
    fn key(&self, source: Option<IpAddr>) -> Option<IpAddr> {
        let network = source.map(|source| match source.to_canonical() {
            IpAddr::V6(source) => Ipv6Addr::from_bits(source.to_bits() >> 64 << 64).into(),
            source @ IpAddr::V4(_) => source,
        });
        network.filter(|_| self.until.len() < ADDRESSES_MAX || self.until.contains_key(&network))
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| at + EACH <= now) {
            self.until.retain(|_, until| *until > now);
            self.swept_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(failures: &Failures, source: &str, now: Instant) -> usize {
        (0..100).filter(|_| failures.take(source.parse().ok(), now)).count()
    }

    #[test]
    fn an_address_fails_twenty_times_and_then_once_a_second() {
        let (failures, now) = (Failures::new(20), Instant::now());
        assert_eq!(taken(&failures, "192.0.2.1", now), 20);
        assert!(failures.is_spent("192.0.2.1".parse().ok(), || now));
        assert!(!failures.is_spent("192.0.2.2".parse().ok(), || now));
        assert!(!failures.is_spent("192.0.2.1".parse().ok(), || now + EACH));
        assert_eq!(taken(&failures, "192.0.2.1", now + 3 * EACH), 3);
        assert_eq!(taken(&failures, "2001:db8::1", now), 20);
        assert_eq!(taken(&failures, "2001:db8::2", now), 0);
        assert_eq!(taken(&Failures::new(0), "192.0.2.1", now), 100);
    }

    #[test]
    fn any_number_of_addresses_takes_bounded_memory() {
        let (failures, now) = (Failures::new(20), Instant::now());
        for address in 0..70_000 {
            failures.take(Some(std::net::Ipv4Addr::from_bits(address).into()), now);
        }
        assert_eq!(failures.debts().until.len(), ADDRESSES_MAX + 1);
        assert!(!failures.is_spent(None, || now + 21 * EACH));
        assert!(failures.debts().until.is_empty());
    }
}
