//! Group commit: decides which audit records go into the next Raft entry, and when to propose it.
//!
//! An idle leader proposes each record immediately. A busy leader waits briefly to build larger
//! batches, because committing a batch costs as much as serving ten requests
//! (docs/internals/adr/0032).
//!
//! It waits for the next requests of the callers that it has just answered, and for operations that
//! are queued for a CPU. The queue is polled whenever a record arrives or a batch completes.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use model::{AuditedOperation, ReadSet, ReadSetEntry, Uses};
use model_types::OperationId;
use tokio::time::Instant;

const RECORDS_MAX: usize = 512;
const BYTES_MAX: usize = 128 << 10;
const UNDELIVERED_MAX: usize = 256;
const IN_FLIGHT_MAX: usize = 4;
/// While a batch of audit records is still being committed, the next batch is proposed no sooner
/// than this long after it, unless that next batch is full.
const SPACING: Duration = Duration::from_micros(500);
const BUSY_SPACING: Duration = Duration::from_millis(10);
const BUSY_CALLERS: usize = 16;
const WAIT_TARGET_MAX: usize = 256;
/// A busy leader delays a batch of audit records until most active callers have a request in it. It
/// leaves out one seventh of the callers, but at most this many, so that their requests keep the
/// CPUs busy while the batch commits.
const UNAWAITED_CALLERS_MAX: usize = 16;
/// How long the leader delays a batch for each further audit record that it expects. If records
/// arrive more slowly than this, the load is low enough to commit small batches.
const WAIT_PER_RECORD: Duration = Duration::from_micros(200);
const WAIT_MAX: Duration = Duration::from_millis(20);
const AWAITED_MAX: usize = (WAIT_MAX.as_micros() / WAIT_PER_RECORD.as_micros()) as usize;
/// The leader skips the delay for one batch of audit records after this many delays in a row
/// collected fewer records than expected. One is not enough evidence, because the machine may just
/// have stalled briefly.
const WASTED_WAITS_MAX: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct AuditRecord {
    pub(crate) read_set: ReadSet,
    pub(crate) entry: AuditedOperation,
}

/// How many audit records the next batch waits for, and until when.
#[derive(Clone, Copy, Debug)]
struct BatchWait {
    count: usize,
    until: Instant,
    /// The number of audit records that must be queued by the deadline for delaying the batch to
    /// have been worthwhile. Repeated shortfalls make the leader skip the next delay.
    min_records: usize,
}

/// The leader's queue of audit records that are waiting to be committed in one Raft term. `W` is
/// the handle that notifies a request when its record is committed.
#[derive(Debug)]
pub(crate) struct BatchQueue<W> {
    pub(crate) term: u64,
    pub(crate) pending: VecDeque<(Arc<ReadSet>, AuditedOperation, W)>,
    /// Interns the read sets (the state read during authorization) of queued audit records, because
    /// most are identical. This is done as each record arrives, while its read set is still in the
    /// CPU cache.
    read_sets: BTreeSet<Arc<ReadSet>>,
    /// The attempt number of each operation whose audit record is queued or being committed.
    pub(crate) active_attempts: HashMap<OperationId, u16, RandomState>,
    /// Audit leaves that record a success, but whose request was cancelled before it got the
    /// result.
    pub(crate) undelivered: Vec<u64>,
    /// One item for each batch of audit records that is proposed but not yet applied. The item is
    /// the value that the `applied` field, an audit log index, had when the batch was formed.
    pub(crate) in_flight: VecDeque<u64>,
    /// The number of CPU-heavy operations that are waiting to run and will soon add audit records.
    pub(crate) backlog: usize,
    /// The index of the first audit leaf of the most recently applied batch.
    applied: u64,
    sealed_at: Instant,
    commit_latency: Duration,
    wait: Option<BatchWait>,
    /// The number of consecutive batches that waited for more records and got too few.
    wasted_waits: usize,
    is_busy: bool,
}

impl<W> BatchQueue<W> {
    pub(crate) fn new(term: u64, now: Instant) -> Self {
        Self {
            term,
            pending: VecDeque::new(),
            read_sets: BTreeSet::new(),
            active_attempts: HashMap::default(),
            undelivered: Vec::new(),
            in_flight: VecDeque::new(),
            backlog: 0,
            applied: 0,
            sealed_at: now,
            commit_latency: Duration::ZERO,
            wait: None,
            wasted_waits: 0,
            is_busy: false,
        }
    }

    pub(crate) fn push(&mut self, AuditRecord { read_set, entry }: AuditRecord, waiter: W) {
        let read_set = self.read_sets.get(&read_set).cloned().unwrap_or_else(|| {
            // Bound the size of the `read_sets` cache. It is normally cleared whenever a batch is
            // formed, but that never happens if every queued request is cancelled.
            if self.read_sets.len() >= RECORDS_MAX {
                self.read_sets.clear();
            }
            let read_set = Arc::new(read_set);
            self.read_sets.insert(Arc::clone(&read_set));
            read_set
        });
        self.pending.push_back((read_set, entry, waiter));
    }

    pub(crate) fn seal(&mut self, now: Instant) -> Option<(Uses, Vec<W>)> {
        let spacing = if self.is_busy { BUSY_SPACING } else { SPACING };
        let since = now.duration_since(self.sealed_at);
        if self.backlog > 0 && since < WAIT_MAX && self.pending.len() < WAIT_TARGET_MAX {
            return None;
        }
        let is_spaced = since >= spacing.max(self.commit_latency / 4);
        let can_propose = match self.in_flight.len() {
            0 => self.wait.is_none_or(|wait| self.pending.len() >= wait.count || now >= wait.until),
            IN_FLIGHT_MAX.. => false,
            _ => is_spaced || self.pending.len() >= RECORDS_MAX,
        };
        if !can_propose || (self.pending.is_empty() && self.undelivered.is_empty()) {
            return None;
        }
        self.sealed_at = now;
        let was_slow = self.wait.take().is_some_and(|wait| self.pending.len() < wait.min_records);
        self.wasted_waits = if was_slow { self.wasted_waits + 1 } else { 0 };
        self.in_flight.push_back(self.applied);
        let lost = self.undelivered.drain(..self.undelivered.len().min(UNDELIVERED_MAX)).collect();
        let mut batch = Uses { answered: self.in_flight[0], lost, ..Uses::default() };
        let count = self.pending.len().min(RECORDS_MAX);
        batch.uses.reserve_exact(count);
        let (mut positions, mut waiters, mut bytes) =
            (BTreeMap::new(), Vec::with_capacity(count), 0);
        let mut read_sets = Vec::new();
        while waiters.len() < RECORDS_MAX
            && bytes < BYTES_MAX
            && let Some((read_set, entry, waiter)) = self.pending.pop_front()
        {
            let read_set = *positions.entry(Arc::as_ptr(&read_set)).or_insert_with(|| {
                bytes += 192 + read_set.policies.iter().map(String::len).sum::<usize>();
                bytes += read_set.anchors.iter().map(encoded_size).sum::<usize>();
                read_sets.push(read_set);
                read_sets.len() - 1
            });
            let details: usize =
                entry.attribution.details.iter().map(|(_, value)| value.len()).sum();
            bytes += 80 + entry.attribution.request_id.len() + details + 32 * entry.versions.len();
            batch.uses.push(AuditedOperation { basis: read_set, ..entry });
            waiters.push(waiter);
        }
        self.read_sets.clear();
        batch.bases = read_sets.into_iter().map(Arc::unwrap_or_clone).collect();
        Some((batch, waiters))
    }

    /// Marks the oldest batch in flight as finished. `first` is the index of its first audit leaf,
    /// if the batch was applied.
    pub(crate) fn complete(&mut self, first: Option<u64>, latency: Duration) {
        self.in_flight.pop_front();
        self.applied = self.applied.max(first.unwrap_or(0));
        self.commit_latency = latency;
    }

    /// After a batch of audit records is committed, decides whether to delay the next batch so that
    /// the clients just answered can add their next requests. `callers` is the number of requests
    /// in that batch or still waiting for a commit. Returns the end of the delay.
    pub(crate) fn plan_wait(&mut self, callers: usize, now: Instant) -> Option<Instant> {
        self.is_busy = callers >= BUSY_CALLERS;
        // Do not delay the next batch of audit records if recent delays collected too few records.
        // Otherwise delays could sustain themselves: requests pile up during one, which makes the
        // leader look busy and triggers the next.
        let should_wait = self.wasted_waits < WASTED_WAITS_MAX && self.is_busy;
        let count = (callers - (callers / 7).min(UNAWAITED_CALLERS_MAX)).min(WAIT_TARGET_MAX);
        let awaited = count.saturating_sub(self.pending.len()).min(AWAITED_MAX);
        self.wait = (should_wait && self.in_flight.is_empty() && awaited > 0).then(|| BatchWait {
            count,
            until: now
                + WAIT_PER_RECORD * u32::try_from(awaited).expect("`AWAITED_MAX` fits in a u32"),
            min_records: self.pending.len() + awaited,
        });
        self.wait.map(|wait| wait.until)
    }
}

/// The approximate size of a read-set entry in the Raft log.
fn encoded_size(entry: &ReadSetEntry) -> usize {
    32 + match entry {
        ReadSetEntry::Key { name, .. } | ReadSetEntry::KeyRules { name, .. } => name.len(),
        ReadSetEntry::Absent(record) | ReadSetEntry::Revised { record, .. } => record.len(),
        ReadSetEntry::Token(_) | ReadSetEntry::Version { .. } => 0,
    }
}

#[cfg(test)]
mod tests {
    use model::{Attribution, IntendedOutcome, Principal};
    use model_types::{Action, Namespace, NodeId};

    use super::*;

    fn record(entries: Vec<ReadSetEntry>) -> AuditRecord {
        let (key, roles, valid_until, request_id, source, details) = Default::default();
        let read_set = ReadSet {
            key,
            by: Principal::Cluster,
            roles,
            namespace: Some(Namespace::default()),
            policies: Vec::new(),
            anchors: entries,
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
        let (operation, intent) = (OperationId([0; 16]), IntendedOutcome::Release);
        let entry = AuditedOperation {
            operation,
            attribution,
            basis: 0,
            decided_at,
            intent,
            versions,
            aad,
            again,
        };
        AuditRecord { read_set, entry }
    }

    fn push_records(queue: &mut BatchQueue<()>, records: usize) {
        (0..records).for_each(|_| queue.push(record(Vec::new()), ()));
    }

    #[test]
    fn first_record_is_proposed_immediately_and_later_ones_in_bounded_batches() {
        let started = Instant::now();
        let mut queue = BatchQueue::new(1, started);
        let seal = |queue: &mut BatchQueue<()>, steps: u32| {
            queue
                .seal(started + SPACING * steps)
                .map(|(batch, _)| (batch.uses.len(), batch.bases.len()))
        };
        assert_eq!(seal(&mut queue, 0), None);
        push_records(&mut queue, 1);
        assert_eq!(seal(&mut queue, 0), Some((1, 1)));
        push_records(&mut queue, RECORDS_MAX);
        (0..9).for_each(|n| {
            queue.push(record(vec![ReadSetEntry::Absent(vec![n; BYTES_MAX / 2])]), ());
        });
        let sealed = [0, 0, 1, 3, 4].map(|steps| seal(&mut queue, steps));
        assert_eq!(sealed, [Some((RECORDS_MAX, 1)), None, Some((2, 2)), Some((2, 2)), None]);
        queue.complete(Some(7), SPACING * 40);
        assert_eq!([12, 13].map(|steps| seal(&mut queue, steps)), [None, Some((2, 2))]);
    }

    #[test]
    fn a_batch_waits_for_a_backlog_until_it_is_old_or_large() {
        let (started, soon) = (Instant::now(), WAIT_MAX / 2);
        for (backlog, records, after, is_sealed) in [
            (0, 1, soon, true),
            (1, WAIT_TARGET_MAX - 1, soon, false),
            (1, WAIT_TARGET_MAX, soon, true),
            (1, 1, WAIT_MAX, true),
        ] {
            let mut queue = BatchQueue { backlog, ..BatchQueue::new(1, started) };
            push_records(&mut queue, records);
            assert_eq!(queue.seal(started + after).is_some(), is_sealed, "{backlog}, {records}");
        }
    }

    #[test]
    fn only_a_busy_leader_waits_and_not_after_two_wasted_waits() {
        let (mut queue, mut now) = (BatchQueue::new(1, Instant::now()), Instant::now());
        for (callers, arrivals, wait_us) in [
            (1, 1, 0),
            (15, 1, 0),
            (64, 54, 11_000),
            (64, 55, 0),
            (64, 54, 11_000),
            (16, 1, 2_800),
            (64, 1, 0),
            (500, WAIT_TARGET_MAX, 0),
            (256, 239, 20_000),
            (256, 240, 0),
            // In this case audit records arrive quickly, but the batch reaches its maximum delay
            // before all expected records have arrived.
            (256, 100, 20_000),
            (256, 100, 20_000),
            (256, 99, 20_000),
            (256, 99, 20_000),
            (256, 1, 0),
        ] {
            queue.complete(Some(1), BUSY_SPACING);
            let until = queue.plan_wait(callers, now);
            push_records(&mut queue, arrivals);
            if wait_us > 0 {
                assert!(queue.seal(now).is_none());
                now += Duration::from_micros(wait_us);
                assert_eq!(until, Some(now));
            }
            assert_eq!(queue.seal(now).unwrap().1.len(), arrivals);
        }
    }

    #[test]
    fn read_sets_are_deduplicated_in_bounded_memory() {
        let mut queue = BatchQueue::new(1, Instant::now());
        let entries = |n: usize| vec![ReadSetEntry::Absent(n.to_be_bytes().into())];
        for n in [1, 2, 1, 3, 2] {
            queue.push(record(entries(n)), n);
        }
        let (batch, waiters) = queue.seal(Instant::now()).unwrap();
        assert_eq!(batch.bases.len(), 3);
        for (entry, n) in batch.uses.iter().zip(waiters) {
            assert_eq!(batch.bases[entry.basis].anchors, entries(n));
        }
        (0..3 * RECORDS_MAX).for_each(|n| queue.push(record(entries(n)), n));
        assert!(queue.read_sets.len() <= RECORDS_MAX);
    }
}
