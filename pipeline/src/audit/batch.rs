//! Group commit: decides which audit records go into the next Raft entry, and when to propose it.
//!
//! The queue is polled whenever a record arrives or a batch completes. An idle leader proposes each
//! record immediately. A busy leader briefly waits for the next requests of the callers it has just
//! answered, and for operations that are waiting for a CPU, because one batch costs as much as ten
//! requests (docs/internals/adr/0032).

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use model::{Anchor, Basis, Use, Uses};
use model_types::OperationId;
use tokio::time::Instant;

const USES_MAX: usize = 512;
const BYTES_MAX: usize = 128 << 10;
const LOST_MAX: usize = 256;
const IN_FLIGHT_MAX: usize = 4;
/// The minimum time between proposing two batches that are in flight together.
const SPACING: Duration = Duration::from_micros(500);
const BUSY_SPACING: Duration = Duration::from_millis(10);
const BUSY_CALLERS: usize = 16;
const GATHERED_MAX: usize = 256;
/// A batch does not wait for the last seventh of the callers, up to this many. Their requests keep
/// the CPUs busy while the batch commits.
const LEFT_OUT_MAX: usize = 16;
/// How long a batch waits per expected record. If records arrive more slowly than this, the CPUs
/// have time to commit small batches.
const GATHERING_EACH: Duration = Duration::from_micros(200);
const GATHERING_MAX: Duration = Duration::from_millis(20);
const AWAITED_MAX: usize = (GATHERING_MAX.as_micros() / GATHERING_EACH.as_micros()) as usize;
/// After this many consecutive waits that collected too few records, the next batch is proposed
/// without waiting. A single such wait may only be a stall of this machine.
const VAIN_MAX: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) basis: Basis,
    pub(crate) one: Use,
}

/// How many audit records the next batch waits for, and until when.
#[derive(Clone, Copy, Debug)]
struct Gathering {
    count: usize,
    until: Instant,
    /// If fewer records than this are queued at the deadline, the wait counts as wasted.
    least: usize,
}

/// The audit records of one Raft term that are not applied yet. `W` notifies the waiting request.
#[derive(Debug)]
pub(crate) struct Queue<W> {
    pub(crate) term: u64,
    pub(crate) pending: VecDeque<(Arc<Basis>, Use, W)>,
    /// Deduplicates the read sets of the newest records. Most are equal, and comparing them on
    /// arrival is fast because they are still in the CPU cache.
    bases: BTreeSet<Arc<Basis>>,
    /// The attempt number of each operation whose audit record is queued or being committed.
    pub(crate) in_hand: HashMap<OperationId, u16, RandomState>,
    /// Audit leaves that record a success, but whose request was cancelled before it got the
    /// result.
    pub(crate) lost: Vec<u64>,
    /// For each batch being committed, the value that `applied` had when the batch was formed.
    pub(crate) in_flight: VecDeque<u64>,
    /// The number of CPU-heavy operations that are waiting to run and will soon add audit records.
    pub(crate) backlog: usize,
    /// The index of the first audit leaf of the most recently applied batch.
    applied: u64,
    sealed_at: Instant,
    round: Duration,
    gathering: Option<Gathering>,
    /// The number of consecutive batches that waited for more records and got too few.
    in_vain: usize,
    is_busy: bool,
}

impl<W> Queue<W> {
    pub(crate) fn new(term: u64, now: Instant) -> Self {
        Self {
            term,
            pending: VecDeque::new(),
            bases: BTreeSet::new(),
            in_hand: HashMap::default(),
            lost: Vec::new(),
            in_flight: VecDeque::new(),
            backlog: 0,
            applied: 0,
            sealed_at: now,
            round: Duration::ZERO,
            gathering: None,
            in_vain: 0,
            is_busy: false,
        }
    }

    pub(crate) fn push(&mut self, Record { basis, one }: Record, waiter: W) {
        let basis = self.bases.get(&basis).cloned().unwrap_or_else(|| {
            // Bound the set here too: if requests are cancelled, no batch is formed that would
            // clear it.
            if self.bases.len() >= USES_MAX {
                self.bases.clear();
            }
            let basis = Arc::new(basis);
            self.bases.insert(Arc::clone(&basis));
            basis
        });
        self.pending.push_back((basis, one, waiter));
    }

    pub(crate) fn seal(&mut self, now: Instant) -> Option<(Uses, Vec<W>)> {
        let spacing = if self.is_busy { BUSY_SPACING } else { SPACING };
        let since = now.duration_since(self.sealed_at);
        if self.backlog > 0 && since < GATHERING_MAX && self.pending.len() < GATHERED_MAX {
            return None;
        }
        let is_spaced = since >= spacing.max(self.round / 4);
        let has_place = match self.in_flight.len() {
            0 => self
                .gathering
                .is_none_or(|wait| self.pending.len() >= wait.count || now >= wait.until),
            IN_FLIGHT_MAX.. => false,
            _ => is_spaced || self.pending.len() >= USES_MAX,
        };
        if !has_place || (self.pending.is_empty() && self.lost.is_empty()) {
            return None;
        }
        self.sealed_at = now;
        let was_slow = self.gathering.take().is_some_and(|wait| self.pending.len() < wait.least);
        self.in_vain = if was_slow { self.in_vain + 1 } else { 0 };
        self.in_flight.push_back(self.applied);
        let lost = self.lost.drain(..self.lost.len().min(LOST_MAX)).collect();
        let mut batch = Uses { answered: self.in_flight[0], lost, ..Uses::default() };
        let count = self.pending.len().min(USES_MAX);
        batch.uses.reserve_exact(count);
        let (mut places, mut waiting, mut bytes) = (BTreeMap::new(), Vec::with_capacity(count), 0);
        let mut bases = Vec::new();
        while waiting.len() < USES_MAX
            && bytes < BYTES_MAX
            && let Some((basis, one, waiter)) = self.pending.pop_front()
        {
            let basis = *places.entry(Arc::as_ptr(&basis)).or_insert_with(|| {
                bytes += 192 + basis.policies.iter().map(String::len).sum::<usize>();
                bytes += basis.anchors.iter().map(bytes_of).sum::<usize>();
                bases.push(basis);
                bases.len() - 1
            });
            let details: usize = one.attribution.details.iter().map(|(_, value)| value.len()).sum();
            bytes += 80 + one.attribution.request_id.len() + details + 32 * one.versions.len();
            batch.uses.push(Use { basis, ..one });
            waiting.push(waiter);
        }
        self.bases.clear();
        batch.bases = bases.into_iter().map(Arc::unwrap_or_clone).collect();
        Some((batch, waiting))
    }

    /// Marks the oldest batch in flight as finished. `first` is the index of its first audit leaf,
    /// if the batch was applied.
    pub(crate) fn complete(&mut self, first: Option<u64>, round: Duration) {
        self.in_flight.pop_front();
        self.applied = self.applied.max(first.unwrap_or(0));
        self.round = round;
    }

    /// After a batch completes, decides whether the next batch should wait for new requests from
    /// the `callers` that were just waiting. Returns the deadline of that wait.
    pub(crate) fn gather(&mut self, callers: usize, now: Instant) -> Option<Instant> {
        self.is_busy = callers >= BUSY_CALLERS;
        // Open-loop requests pile up during a wait and make the leader look busy. Without the limit
        // on wasted waits, each wait would cause another.
        let is_worth_it = self.in_vain < VAIN_MAX && self.is_busy;
        let count = (callers - (callers / 7).min(LEFT_OUT_MAX)).min(GATHERED_MAX);
        let awaited = count.saturating_sub(self.pending.len()).min(AWAITED_MAX);
        self.gathering =
            (is_worth_it && self.in_flight.is_empty() && awaited > 0).then(|| Gathering {
                count,
                until: now + GATHERING_EACH * u32::try_from(awaited).expect("it is bounded"),
                least: self.pending.len() + awaited,
            });
        self.gathering.map(|wait| wait.until)
    }
}

/// The approximate size of a read-set entry in the Raft log.
fn bytes_of(anchor: &Anchor) -> usize {
    32 + match anchor {
        Anchor::Key { name, .. } | Anchor::KeyRules { name, .. } => name.len(),
        Anchor::Absent(record) | Anchor::Revised { record, .. } => record.len(),
        Anchor::Token(_) | Anchor::Version { .. } => 0,
    }
}

#[cfg(test)]
mod tests {
    use model::{Attribution, Intent, Principal};
    use model_types::{Action, Namespace, NodeId};

    use super::*;

    fn record(anchors: Vec<Anchor>) -> Record {
        let (key, roles, valid_until, request_id, source, details) = Default::default();
        let basis = Basis {
            key,
            by: Principal::Cluster,
            roles,
            namespace: Some(Namespace::default()),
            policies: Vec::new(),
            anchors,
            valid_until,
        };
        let attribution = Attribution {
            action: Action::Encrypt,
            attempt: 1,
            request_id,
            edge: NodeId(1),
            source,
            details,
            basis: None,
        };
        let (decided_at, versions, aad, again) = Default::default();
        let (operation, intent) = (OperationId([0; 16]), Intent::Release);
        let one =
            Use { operation, attribution, basis: 0, decided_at, intent, versions, aad, again };
        Record { basis, one }
    }

    fn arrive(queue: &mut Queue<()>, records: usize) {
        (0..records).for_each(|_| queue.push(record(Vec::new()), ()));
    }

    #[test]
    fn the_first_goes_at_once_and_the_rest_in_spaced_bounded_batches() {
        let began = Instant::now();
        let mut queue = Queue::new(1, began);
        let seal = |queue: &mut Queue<()>, steps: u32| {
            queue
                .seal(began + SPACING * steps)
                .map(|(batch, _)| (batch.uses.len(), batch.bases.len()))
        };
        assert_eq!(seal(&mut queue, 0), None);
        arrive(&mut queue, 1);
        assert_eq!(seal(&mut queue, 0), Some((1, 1)));
        arrive(&mut queue, USES_MAX);
        (0..9).for_each(|n| queue.push(record(vec![Anchor::Absent(vec![n; BYTES_MAX / 2])]), ()));
        let sealed = [0, 0, 1, 3, 4].map(|steps| seal(&mut queue, steps));
        assert_eq!(sealed, [Some((USES_MAX, 1)), None, Some((2, 2)), Some((2, 2)), None]);
        queue.complete(Some(7), SPACING * 40);
        assert_eq!([12, 13].map(|steps| seal(&mut queue, steps)), [None, Some((2, 2))]);
    }

    #[test]
    fn a_batch_waits_for_a_backlog_until_it_is_old_or_large() {
        let (began, soon) = (Instant::now(), GATHERING_MAX / 2);
        for (backlog, records, after, is_sealed) in [
            (0, 1, soon, true),
            (1, GATHERED_MAX - 1, soon, false),
            (1, GATHERED_MAX, soon, true),
            (1, 1, GATHERING_MAX, true),
        ] {
            let mut queue = Queue { backlog, ..Queue::new(1, began) };
            arrive(&mut queue, records);
            assert_eq!(queue.seal(began + after).is_some(), is_sealed, "{backlog}, {records}");
        }
    }

    #[test]
    fn only_a_busy_leader_gathers_and_not_after_it_was_twice_in_vain() {
        let (mut queue, mut now) = (Queue::new(1, Instant::now()), Instant::now());
        for (callers, come, wait_us) in [
            (1, 1, 0),
            (15, 1, 0),
            (64, 54, 11_000),
            (64, 55, 0),
            (64, 54, 11_000),
            (16, 1, 2_800),
            (64, 1, 0),
            (500, GATHERED_MAX, 0),
            (256, 239, 20_000),
            (256, 240, 0),
            // Records arrive fast enough, but the maximum wait is too short to collect all of them.
            (256, 100, 20_000),
            (256, 100, 20_000),
            (256, 99, 20_000),
            (256, 99, 20_000),
            (256, 1, 0),
        ] {
            queue.complete(Some(1), BUSY_SPACING);
            let until = queue.gather(callers, now);
            arrive(&mut queue, come);
            if wait_us > 0 {
                assert!(queue.seal(now).is_none());
                now += Duration::from_micros(wait_us);
                assert_eq!(until, Some(now));
            }
            assert_eq!(queue.seal(now).unwrap().1.len(), come);
        }
    }

    #[test]
    fn each_use_keeps_its_basis_and_few_bases_are_remembered() {
        let mut queue = Queue::new(1, Instant::now());
        let anchors = |n: usize| vec![Anchor::Absent(n.to_be_bytes().into())];
        for n in [1, 2, 1, 3, 2] {
            queue.push(record(anchors(n)), n);
        }
        let (batch, waiters) = queue.seal(Instant::now()).unwrap();
        assert_eq!(batch.bases.len(), 3);
        for (one, n) in batch.uses.iter().zip(waiters) {
            assert_eq!(batch.bases[one.basis].anchors, anchors(n));
        }
        (0..3 * USES_MAX).for_each(|n| queue.push(record(anchors(n)), n));
        assert!(queue.bases.len() <= USES_MAX);
    }
}
