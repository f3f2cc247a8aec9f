//! Group commit: decides which audit records go into the next Raft entry.
//!
//! A record is proposed at once if no batch is being committed. Records that arrive during a commit
//! form the next batch, so batches grow with the load and no request waits for a timer. If the quorum
//! is distant, batches overlap instead (docs/internals/adr/0032-group-commit.md).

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
/// Full batches always overlap, so that the time of a commit does not limit the throughput.
const IN_FLIGHT_MAX: usize = 4;
/// How many batches start during one round trip to a distant quorum. A record waits for half of their
/// interval on average, and more batches would cost more CPU time on every node.
const BATCHES_PER_ROUND_TRIP: u32 = 8;
const PIPELINED_IN_FLIGHT_MAX: usize = 2 * BATCHES_PER_ROUND_TRIP as usize;
/// A timer expires about this late, which is most of the interval if the round trip is 10 ms.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// The audit record of one request, and the state that its authorization depends on.
#[derive(Clone, Debug)]
pub struct AuditRecord {
    pub read_set: Arc<ReadSet>,
    pub entry: AuditedOperation,
}

/// A batch that has been taken from the queue, and must be passed to [`BatchQueue::complete`].
#[derive(Debug)]
pub(crate) struct Batch<W> {
    pub(crate) number: u64,
    pub(crate) uses: Uses,
    pub(crate) waiters: Vec<W>,
}

/// The leader's queue of audit records that are waiting to be committed in one Raft term. `W` is
/// the handle that notifies a request when its record is committed.
#[derive(Debug)]
pub(crate) struct BatchQueue<W> {
    pub(crate) term: u64,
    pub(crate) pending: VecDeque<(AuditRecord, W)>,
    /// Interns the read sets (the state read during authorization) of queued audit records, because
    /// most are identical. This is done as each record arrives, while its read set is still in the
    /// CPU cache.
    read_sets: BTreeSet<Arc<ReadSet>>,
    /// The attempt number of each operation whose audit record is queued or being committed.
    pub(crate) active_attempts: HashMap<OperationId, u16, RandomState>,
    /// Audit leaves that record a success, but whose request was cancelled before it got the
    /// result.
    pub(crate) undelivered: Vec<u64>,
    /// The batches that are proposed but not yet applied, by number. Each has the value of `applied`
    /// from when it was formed, which none of its leaves can precede.
    pub(crate) in_flight: BTreeMap<u64, u64>,
    next_number: u64,
    /// The round trip to the quorum, if entries are pipelined to it.
    pub(crate) round_trip: Option<Duration>,
    previous_start: Instant,
    /// The index of the first audit leaf of the most recently applied batch.
    applied: u64,
    /// Whether a task has been started that will call [`Self::take_batch`].
    is_claimed: bool,
    /// The number of records in the previous batch.
    previous_len: usize,
}

impl<W> BatchQueue<W> {
    pub(crate) fn new(term: u64) -> Self {
        Self {
            term,
            pending: VecDeque::new(),
            read_sets: BTreeSet::new(),
            active_attempts: HashMap::default(),
            undelivered: Vec::new(),
            in_flight: BTreeMap::new(),
            next_number: 0,
            round_trip: None,
            previous_start: Instant::now(),
            applied: 0,
            is_claimed: false,
            previous_len: 0,
        }
    }

    pub(crate) fn push(&mut self, mut record: AuditRecord, waiter: W) {
        if let Some(interned) = self.read_sets.get(&record.read_set) {
            record.read_set = Arc::clone(interned);
        } else {
            // Bound the size of the `read_sets` cache. It is normally cleared whenever a batch is
            // formed, but that never happens if every queued request is cancelled.
            if self.read_sets.len() >= RECORDS_MAX {
                self.read_sets.clear();
            }
            self.read_sets.insert(Arc::clone(&record.read_set));
        }
        self.pending.push_back((record, waiter));
    }

    /// Returns `true` if a batch may be proposed and no other task will take it. The caller must
    /// then call [`Self::take_batch`]. Records that arrive until then still join that batch.
    pub(crate) fn claim_batch(&mut self) -> bool {
        let is_new_claim = !self.is_claimed && self.can_propose();
        self.is_claimed |= is_new_claim;
        is_new_claim
    }

    /// Whether requests arrive concurrently, so that others are likely to join the claimed batch.
    pub(crate) fn is_busy(&self) -> bool {
        self.previous_len > 1 || self.pending.len() > 1
    }

    /// When the claimed batch should be taken, if not at once.
    pub(crate) fn delay_until(&self) -> Option<Instant> {
        let interval = self.round_trip? / BATCHES_PER_ROUND_TRIP;
        let start = self.previous_start + interval.saturating_sub(TIMER_RESOLUTION);
        let may_grow = !self.in_flight.is_empty() && self.pending.len() < RECORDS_MAX;
        (may_grow && start > Instant::now()).then_some(start)
    }

    fn can_propose(&self) -> bool {
        match self.in_flight.len() {
            0 => !self.pending.is_empty() || !self.undelivered.is_empty(),
            batches if self.round_trip.is_some() => {
                batches < PIPELINED_IN_FLIGHT_MAX && !self.pending.is_empty()
            }
            batches => batches < IN_FLIGHT_MAX && self.pending.len() >= RECORDS_MAX,
        }
    }

    /// Forms the claimed batch. Returns `None` if its requests have been cancelled meanwhile.
    pub(crate) fn take_batch(&mut self) -> Option<Batch<W>> {
        self.is_claimed = false;
        if !self.can_propose() {
            return None;
        }
        let number = self.next_number;
        self.next_number += 1;
        self.previous_start = Instant::now();
        let answered = self.in_flight.values().next().copied().unwrap_or(self.applied);
        self.in_flight.insert(number, self.applied);
        let lost = self.undelivered.drain(..self.undelivered.len().min(UNDELIVERED_MAX)).collect();
        let mut batch = Uses { answered, lost, ..Uses::default() };
        let count = self.pending.len().min(RECORDS_MAX);
        batch.uses.reserve_exact(count);
        let mut positions = BTreeMap::new();
        let mut waiters = Vec::with_capacity(count);
        let mut bytes = 0;
        let mut read_sets = Vec::new();
        while waiters.len() < RECORDS_MAX
            && bytes < BYTES_MAX
            && let Some((AuditRecord { read_set, entry }, waiter)) = self.pending.pop_front()
        {
            let basis = *positions.entry(Arc::as_ptr(&read_set)).or_insert_with(|| {
                bytes += read_set_bytes(&read_set);
                read_sets.push(read_set);
                read_sets.len() - 1
            });
            bytes += entry_bytes(&entry);
            batch.uses.push(AuditedOperation { basis, ..entry });
            waiters.push(waiter);
        }
        self.read_sets.clear();
        batch.bases = read_sets.into_iter().map(Arc::unwrap_or_clone).collect();
        self.previous_len = waiters.len();
        Some(Batch { number, uses: batch, waiters })
    }

    /// Marks a batch as finished, which can happen in any order. `first` is the index of its first
    /// audit leaf, if the batch was applied.
    pub(crate) fn complete(&mut self, number: u64, first: Option<u64>) {
        self.in_flight.remove(&number);
        self.applied = self.applied.max(first.unwrap_or(0));
    }
}

/// The approximate size of a read set in the Raft log.
pub(crate) fn read_set_bytes(read_set: &ReadSet) -> usize {
    let name_bytes = |entry: &ReadSetEntry| match entry {
        ReadSetEntry::Key { name, .. } | ReadSetEntry::KeyRules { name, .. } => name.len(),
        ReadSetEntry::Absent(record) | ReadSetEntry::Revised { record, .. } => record.len(),
        ReadSetEntry::Token(_) | ReadSetEntry::Version { .. } | ReadSetEntry::Approval(_) => 0,
    };
    let policies: usize = read_set.policies.iter().map(|id| 1 + id.len()).sum();
    192 + policies + read_set.anchors.iter().map(|entry| 32 + name_bytes(entry)).sum::<usize>()
}

/// The approximate size of an audit record in the Raft log, without its read set.
pub(crate) fn entry_bytes(
    AuditedOperation { attribution, versions, .. }: &AuditedOperation,
) -> usize {
    let details = attribution.details.iter().map(|(name, value)| 2 + name.len() + value.len());
    80 + attribution.request_id.len() + details.sum::<usize>() + 32 * versions.len()
}

#[cfg(test)]
pub(crate) mod tests {
    use model::{Attribution, IntendedOutcome, Principal};
    use model_types::{Action, Namespace, NodeId};

    use super::*;

    pub(crate) fn record(entries: Vec<ReadSetEntry>) -> AuditRecord {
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
        let operation = OperationId([0; 16]);
        let intent = IntendedOutcome::Release;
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
        AuditRecord { read_set: Arc::new(read_set), entry }
    }

    fn push_records(queue: &mut BatchQueue<()>, records: usize) {
        (0..records).for_each(|_| queue.push(record(Vec::new()), ()));
    }

    /// Claims and takes a batch, and returns its numbers of records and of distinct read sets.
    fn next_batch(queue: &mut BatchQueue<()>) -> Option<(usize, usize)> {
        let batch = queue.claim_batch().then(|| queue.take_batch())??.uses;
        Some((batch.uses.len(), batch.bases.len()))
    }

    #[test]
    fn records_that_arrive_during_a_commit_form_the_next_batch() {
        let mut queue = BatchQueue::new(1);
        assert_eq!(next_batch(&mut queue), None);
        push_records(&mut queue, 1);
        assert_eq!(next_batch(&mut queue), Some((1, 1)));
        push_records(&mut queue, 5);
        assert_eq!(next_batch(&mut queue), None);
        queue.complete(0, Some(7));
        assert_eq!(next_batch(&mut queue), Some((5, 1)));
        queue.complete(1, Some(8));
        assert_eq!(next_batch(&mut queue), None);
    }

    #[test]
    fn a_batch_is_claimed_once_and_includes_records_that_arrive_before_it_is_taken() {
        let mut queue = BatchQueue::new(1);
        push_records(&mut queue, 1);
        assert!(queue.claim_batch());
        push_records(&mut queue, 2);
        assert!(!queue.claim_batch());
        assert_eq!(queue.take_batch().unwrap().uses.uses.len(), 3);
    }

    #[test]
    fn only_full_batches_overlap_and_only_up_to_a_limit() {
        let mut queue = BatchQueue::new(1);
        push_records(&mut queue, RECORDS_MAX * (IN_FLIGHT_MAX + 2) - 1);
        for _ in 0..IN_FLIGHT_MAX {
            assert_eq!(next_batch(&mut queue), Some((RECORDS_MAX, 1)));
        }
        assert_eq!(next_batch(&mut queue), None);
        queue.complete(0, Some(1));
        assert_eq!(next_batch(&mut queue), Some((RECORDS_MAX, 1)));
        queue.complete(1, Some(2));
        assert_eq!(next_batch(&mut queue), None);
    }

    #[tokio::test(start_paused = true)]
    async fn batches_to_a_distant_quorum_overlap_at_intervals() {
        let mut queue = BatchQueue::new(1);
        queue.round_trip = Some(Duration::from_millis(40));
        push_records(&mut queue, 1);
        assert_eq!(queue.delay_until(), None, "an idle leader does not wait");
        for _ in 0..PIPELINED_IN_FLIGHT_MAX {
            assert_eq!(next_batch(&mut queue), Some((1, 1)));
            push_records(&mut queue, 1);
            assert_eq!(queue.delay_until(), Some(Instant::now() + Duration::from_millis(4)));
        }
        assert_eq!(next_batch(&mut queue), None);
        push_records(&mut queue, RECORDS_MAX);
        assert_eq!(queue.delay_until(), None, "a full batch does not wait");
    }

    #[test]
    fn the_leaves_of_an_unfinished_batch_never_count_as_answered() {
        let mut queue = BatchQueue::new(1);
        queue.round_trip = Some(Duration::from_millis(40));
        let start = |queue: &mut BatchQueue<()>| {
            push_records(queue, 1);
            queue.take_batch().unwrap().uses.answered
        };
        start(&mut queue);
        // Batch 0 has leaf 10, but is the last to finish.
        for (number, leaf) in [(1, 11), (2, 12), (3, 13)] {
            assert_eq!(start(&mut queue), 0);
            queue.complete(number, Some(leaf));
        }
        queue.complete(0, Some(10));
        assert_eq!(start(&mut queue), 13);
    }

    #[test]
    fn a_batch_is_limited_in_bytes() {
        let mut queue = BatchQueue::new(1);
        for byte in 0..3 {
            queue.push(record(vec![ReadSetEntry::Absent(vec![byte; BYTES_MAX / 2])]), ());
        }
        assert_eq!(next_batch(&mut queue), Some((2, 2)));
    }
}
