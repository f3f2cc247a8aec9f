//! Counts the requests that are audited only as totals, because one audit leaf each would let a
//! client fill the disks.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{Principal, RequestTally};
use model_types::{Action, Span, Time};

/// Unauthenticated requests are counted per source network, for up to this many networks. Requests
/// from further networks are counted under `other`.
const NETWORKS_MAX: usize = 64;
/// How many denied requests per principal and second are recorded individually in the audit log.
/// Further denials are only counted.
const DENIALS_MAX: u32 = 100;
/// If read requests are audited only as totals, a total is written to the audit log after this
/// period. Totals of failed requests do not wait for it.
const READ_COUNT_PERIOD: Span = Span(60_000);

/// Request totals that have not been written to the audit log yet.
#[derive(Debug, Default)]
pub struct RequestCounters(Mutex<CounterTables>);

#[derive(Debug, Default)]
struct CounterTables {
    unauthenticated: BTreeMap<Option<IpAddr>, u64>,
    callers: BTreeMap<(Principal, Action, &'static str), (Time, u64)>,
    /// The current second, and each principal's number of denials in that second.
    denials: (u64, BTreeMap<Principal, u32>),
}

impl RequestCounters {
    pub(crate) const READ: &str = "counted";
    /// The maximum number of request totals that a node sends to the leader at once for the audit
    /// log.
    pub const REPORT_SIZE_MAX: usize = 256;

    /// Counts an unauthenticated request under its source network (/24 for IPv4, /64 for IPv6).
    pub fn count_unauthenticated(&self, source: Option<IpAddr>) {
        let networks = &mut self.tables().unauthenticated;
        let has_counter = |network: &IpAddr| {
            networks.len() < NETWORKS_MAX || networks.contains_key(&Some(*network))
        };
        let network = source.map(network).filter(has_counter);
        *networks.entry(network).or_default() += 1;
    }

    pub(crate) fn count_for_caller(
        &self,
        by: Principal,
        action: Action,
        reason: &'static str,
        now: Time,
    ) {
        self.tables().callers.entry((by, action, reason)).or_insert((now, 0)).1 += 1;
    }

    pub(crate) fn denial_has_leaf(&self, by: &Principal, now: Time) -> bool {
        let (second, denials) = &mut self.tables().denials;
        if std::mem::replace(second, now.0 / 1_000) != *second {
            denials.clear();
        }
        let count = denials.entry(by.clone()).or_default();
        *count += 1;
        *count <= DENIALS_MAX
    }

    /// Removes and returns the number of unauthenticated requests from each source network.
    pub fn take_unauthenticated(&self) -> Vec<(String, u64)> {
        let named = |(network, count)| match network {
            Some(IpAddr::V4(network)) => (format!("{network}/24"), count),
            Some(IpAddr::V6(network)) => (format!("{network}/64"), count),
            None => ("other".to_owned(), count),
        };
        std::mem::take(&mut self.tables().unauthenticated).into_iter().map(named).collect()
    }

    /// Removes and returns the per-caller totals that are due to be written to the audit log.
    pub fn take_callers(&self, now: Time) -> Vec<RequestTally> {
        let callers = &mut self.tables().callers;
        let due = callers.extract_if(.., |(.., reason), (since, _)| {
            *reason != Self::READ || since.plus(READ_COUNT_PERIOD) <= now
        });
        due.take(Self::REPORT_SIZE_MAX)
            .map(|((by, action, reason), (since, count))| RequestTally {
                by,
                action,
                reason: reason.into(),
                count,
                since,
            })
            .collect()
    }

    fn tables(&self) -> MutexGuard<'_, CounterTables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn network(source: IpAddr) -> IpAddr {
    match source.to_canonical() {
        IpAddr::V4(source) => Ipv4Addr::from_bits(source.to_bits() >> 8 << 8).into(),
        IpAddr::V6(source) => Ipv6Addr::from_bits(source.to_bits() >> 64 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_requests_are_all_counted_in_a_bounded_table() {
        let counts = RequestCounters::default();
        for address in 0..100_000 {
            counts.count_unauthenticated(Some(Ipv4Addr::from_bits(address).into()));
        }
        let taken = counts.take_unauthenticated();
        assert_eq!(taken.len(), NETWORKS_MAX + 1);
        assert_eq!(taken[2], ("0.0.1.0/24".into(), 256));
        assert_eq!(taken.iter().map(|(_, count)| count).sum::<u64>(), 100_000);
        assert_eq!(counts.take_unauthenticated(), []);
    }

    #[test]
    fn denials_have_a_leaf_each_up_to_a_rate_and_reads_wait_a_minute() {
        let counts = RequestCounters::default();
        let by = Principal::Cluster;
        assert_eq!((0..2_000).filter(|ms| counts.denial_has_leaf(&by, Time(*ms))).count(), 200);
        counts.count_for_caller(by.clone(), Action::ShowKey, RequestCounters::READ, Time(0));
        counts.count_for_caller(by, Action::Encrypt, "forbidden", Time(0));
        let due = |ms| counts.take_callers(Time(ms)).iter().map(|it| it.action).collect::<Vec<_>>();
        assert_eq!(
            [due(1), due(59_999), due(60_000)],
            [vec![Action::Encrypt], vec![], vec![Action::ShowKey]]
        );
    }
}
