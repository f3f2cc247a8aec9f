//! An in-memory index of the requests in the newest audit leaves, with which a leader recognizes
//! retries.
//!
//! Each replica builds its own index. Once a leader has applied an entry of its own Raft term, it
//! has applied everything that earlier leaders will ever commit. If its index is complete, an
//! earlier attempt of a cryptographic operation that is missing from it therefore returned no
//! result.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use foldhash::fast::RandomState;
use merkle_log::{LeafHeader, Outcome, bundle};
use model_types::OperationId;
use raft_store::{AuditFiles, Subscriber};
use tokio::time::Instant;

/// What the audit log says about the earlier attempts of one operation.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct AttemptHistory {
    /// The highest attempt number that has an audit leaf, or 0 if there is none.
    pub(crate) attempt: u16,
    /// The index of the latest audit leaf that records a success of this operation, or 0 if there
    /// is none. 0 is unambiguous, because leaf 0 always records the creation of the audit log.
    pub(crate) success_leaf: u64,
    /// The index and the attempt number of the latest leaf that records a failure or a denial.
    pub(crate) failure: (u64, u16),
}

impl AttemptHistory {
    /// The leaf that the record of `attempt` must name as its predecessor, or 0 if there is none.
    /// A protocol may send another request after a failure, with the same id and attempt number.
    pub(crate) fn predecessor(self, attempt: u16) -> u64 {
        let (leaf, failed_attempt) = self.failure;
        self.success_leaf.max(if failed_attempt < attempt { leaf } else { 0 })
    }
}

#[derive(Debug)]
pub(crate) struct RecentOperations(Mutex<RetryWindow>);

#[derive(Debug)]
struct RetryWindow {
    /// One item per recent audit leaf of a cryptographic operation, a denial or a retry, in
    /// insertion order: 64 bits of its 128-bit operation id, its outcome, and the time when it was
    /// added. Truncated ids can collide, so a match must be confirmed by reading the audit leaf.
    order: VecDeque<(u64, AttemptHistory, u64)>,
    /// How many items of `order` have been copied into the `histories` map. The map is filled
    /// lazily on lookup, so followers, which do no lookups, never pay for it.
    indexed: usize,
    histories: HashMap<u64, AttemptHistory, RandomState>,
    /// The clock by which old operations expire from this index: the milliseconds elapsed over all
    /// audit leaves seen, with each gap capped by [`LeafHeader::capped_elapsed`], and the timestamp
    /// of the latest leaf.
    clock: (u64, u64),
    /// Since when this index may be missing recent operations. It is set at startup and when a Raft
    /// snapshot is installed, because the node has then not seen the latest audit leaves being
    /// applied.
    incomplete_since: Option<Instant>,
}

impl Default for RecentOperations {
    fn default() -> Self {
        Self(Mutex::new(RetryWindow {
            order: VecDeque::new(),
            indexed: 0,
            histories: HashMap::default(),
            clock: (0, 0),
            incomplete_since: Some(Instant::now()),
        }))
    }
}

impl RecentOperations {
    pub(crate) fn history(&self, operation: OperationId) -> AttemptHistory {
        let RetryWindow { order, indexed, histories, .. } = &mut *self.window();
        for (operation, entry, _) in order.range(*indexed..) {
            let history = histories.entry(*operation).or_default();
            *history = AttemptHistory {
                attempt: history.attempt.max(entry.attempt),
                success_leaf: history.success_leaf.max(entry.success_leaf),
                failure: history.failure.max(entry.failure),
            };
        }
        *indexed = order.len();
        histories.get(&id_prefix(operation.0)).copied().unwrap_or_default()
    }

    /// Whether this index has every operation that could still be retried. An index that missed
    /// some operations, for example in a restart, becomes complete once those are too old to be
    /// retried.
    pub(crate) fn is_complete(&self) -> bool {
        self.window().incomplete_since.is_none_or(|since| {
            since.elapsed() > Duration::from_millis(LeafHeader::RETRY_WINDOW_MS)
        })
    }

    /// Fills this index from the audit log files with the operations that are recent enough to be
    /// retried, if the files are readable.
    pub(crate) fn load(&self, files: &AuditFiles) {
        let gap = self.window().incomplete_since;
        let mut covered = 0;
        let mut later = None;
        for batch in files.batches(files.retained_range()).rev() {
            let Ok(batch) = batch else { return };
            let headers: Vec<_> = batch
                .leaves()
                .filter_map(|(index, leaf)| Some((index, LeafHeader::parse(leaf).ok()?)))
                .collect();
            let mut window = self.window();
            for (index, header) in headers.into_iter().rev() {
                covered += later
                    .replace(header.at)
                    .map_or(0, |later| LeafHeader::capped_elapsed(header.at, later));
                window.insert(index, &header);
            }
            if covered > LeafHeader::RETRY_WINDOW_MS {
                break;
            }
        }
        self.window().incomplete_since.take_if(|since| Some(*since) == gap);
    }

    fn window(&self) -> MutexGuard<'_, RetryWindow> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriber for RecentOperations {
    fn appended(&self, first: u64, leaves: &[u8]) {
        let mut window = self.window();
        for (index, leaf) in (first..).zip(bundle::leaves(leaves)) {
            if let Ok(header) = LeafHeader::parse(leaf) {
                window.clock = (
                    window.clock.0 + LeafHeader::capped_elapsed(window.clock.1, header.at),
                    header.at,
                );
                window.insert(index, &header);
            }
        }
        window.evict_expired();
    }

    fn replaced(&self) {
        self.window().incomplete_since = Some(Instant::now());
    }
}

impl RetryWindow {
    /// Adds the operation in an audit leaf to the index of recent operations, if it is a finished
    /// cryptographic operation, a denial, or a retry that was not superseded by a concurrent change.
    /// Leaves may be added in any order and more than once.
    fn insert(&mut self, index: u64, header: &LeafHeader) {
        let is_success = header.outcome == Outcome::Released;
        let is_failure = matches!(header.outcome, Outcome::Failed | Outcome::Denied);
        let ends_attempt =
            is_success || (header.attempt > 1 && header.outcome != Outcome::Superseded);
        if ends_attempt || is_failure {
            let history = AttemptHistory {
                attempt: if ends_attempt { header.attempt } else { 0 },
                success_leaf: if is_success { index } else { 0 },
                failure: if is_failure { (index, header.attempt) } else { (0, 0) },
            };
            self.order.push_back((id_prefix(header.operation), history, self.clock.0));
        }
    }

    fn evict_expired(&mut self) {
        while let Some((operation, ..)) =
            self.order.pop_front_if(|(.., at)| *at + LeafHeader::RETRY_WINDOW_MS < self.clock.0)
        {
            if self.indexed > 0 {
                self.indexed -= 1;
                self.histories.remove(&operation);
            }
        }
        if self.order.capacity() > 8 * self.order.len().max(1_024) {
            self.order.shrink_to_fit();
            self.histories.shrink_to_fit();
        }
    }
}

fn id_prefix(operation: [u8; 16]) -> u64 {
    u64::from_be_bytes(operation.as_chunks().0[0])
}

#[cfg(test)]
mod tests {
    use merkle_log::Leaf;

    use super::*;

    fn leaf(operation: u8, attempt: u16, at: u64, outcome: Outcome) -> Vec<u8> {
        let header = LeafHeader {
            operation: [operation; 16],
            attempt,
            at,
            outcome,
            ..LeafHeader::default()
        };
        let mut bundle = Vec::new();
        Leaf { stamp: header, ..Leaf::default() }.push_to(&mut bundle);
        bundle
    }

    #[test]
    fn only_a_later_attempt_names_a_failure_or_a_denial() {
        for outcome in [Outcome::Failed, Outcome::Denied] {
            let recent = RecentOperations::default();
            recent.appended(5, &leaf(1, 1, 0, outcome));
            let history = recent.history(OperationId([1; 16]));
            assert_eq!(
                (history.attempt, history.predecessor(1), history.predecessor(2)),
                (0, 0, 5)
            );
        }
    }

    #[test]
    fn an_operation_is_known_for_the_window_however_the_clock_jumps() {
        let recent = RecentOperations::default();
        let attempts = [(1, Outcome::Released), (2, Outcome::Failed), (3, Outcome::Superseded)];
        recent
            .appended(5, &attempts.map(|(attempt, outcome)| leaf(1, attempt, 0, outcome)).concat());
        for hour in 1..=21 {
            assert_eq!(
                recent.history(OperationId([1; 16])),
                AttemptHistory { attempt: 2, success_leaf: 5, failure: (6, 2) }
            );
            recent.appended(7 + hour, &leaf(2, 1, hour * 3_600_000, Outcome::Noted));
        }
        assert_eq!(recent.history(OperationId([1; 16])), AttemptHistory::default());
    }
}
