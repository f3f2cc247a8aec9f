//! Group commit without a timer: which records go into the next batch, and when.
//!
//! It is asked at each arrival and each completion. An idle leader proposes a record at once and alone; the
//! batches of a busy one grow by themselves.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use domain::{Anchor, Basis, Use, Uses};
use terms::OperationId;
use tokio::time::Instant;

const USES_MAX: usize = 512;
const BYTES_MAX: usize = 128 << 10;
const LOST_MAX: usize = 256;
const IN_FLIGHT_MAX: usize = 4;
/// Between two batches that are in flight together.
const SPACING: Duration = Duration::from_micros(500);

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) basis: Basis,
    pub(crate) one: Use,
}

/// The records of one term that are not applied yet. `W` is whoever waits for one.
#[derive(Debug)]
pub(crate) struct Queue<W> {
    pub(crate) term: u64,
    pub(crate) pending: VecDeque<(Record, W)>,
    /// The attempts that are pending or in flight.
    pub(crate) in_hand: HashMap<OperationId, u16>,
    pub(crate) lost: Vec<u64>,
    /// For each batch in flight, `applied` when it was sealed.
    pub(crate) in_flight: VecDeque<u64>,
    /// The first leaf of the last batch that was applied.
    applied: u64,
    sealed_at: Instant,
    round: Duration,
}

impl<W> Queue<W> {
    pub(crate) fn new(term: u64, now: Instant) -> Self {
        let (pending, in_hand, lost, in_flight, round) = Default::default();
        Self { term, pending, in_hand, lost, in_flight, applied: 0, sealed_at: now, round }
    }

    pub(crate) fn seal(&mut self, now: Instant) -> Option<(Uses, Vec<W>)> {
        let is_spaced = now.duration_since(self.sealed_at) >= SPACING.max(self.round / 4);
        let has_place =
            self.in_flight.is_empty() || (self.in_flight.len() < IN_FLIGHT_MAX && is_spaced);
        if !has_place || (self.pending.is_empty() && self.lost.is_empty()) {
            return None;
        }
        self.sealed_at = now;
        self.in_flight.push_back(self.applied);
        let lost = self.lost.drain(..self.lost.len().min(LOST_MAX)).collect();
        let mut batch = Uses { answered: self.in_flight[0], lost, ..Uses::default() };
        let (mut places, mut waiting, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
        while waiting.len() < USES_MAX
            && bytes < BYTES_MAX
            && let Some((Record { basis, one }, waiter)) = self.pending.pop_front()
        {
            let basis = *places.entry(basis).or_insert_with_key(|basis| {
                bytes += 192 + basis.anchors.iter().map(bytes_of).sum::<usize>();
                batch.bases.push(basis.clone());
                batch.bases.len() - 1
            });
            let details: usize = one.attribution.details.iter().map(|(_, value)| value.len()).sum();
            bytes += 80 + one.attribution.request_id.len() + details + 24 * one.versions.len();
            batch.uses.push(Use { basis, ..one });
            waiting.push(waiter);
        }
        Some((batch, waiting))
    }

    /// `first` is the first leaf of the batch, if it was applied.
    pub(crate) fn complete(&mut self, first: Option<u64>, round: Duration) {
        self.in_flight.pop_front();
        self.applied = self.applied.max(first.unwrap_or(0));
        self.round = round;
    }
}

/// About what it takes in the log.
fn bytes_of(anchor: &Anchor) -> usize {
    32 + match anchor {
        Anchor::Key { name, .. } => name.len(),
        Anchor::Absent(record) => record.len(),
        Anchor::Token(_) | Anchor::Version { .. } => 0,
    }
}

#[cfg(test)]
mod tests {
    use domain::{Attribution, Intent, Principal};
    use terms::{Action, Namespace, NodeId};

    use super::*;

    fn record(anchors: Vec<Anchor>) -> (Record, ()) {
        let (key, roles, valid_until, request_id, source, details) = Default::default();
        let basis = Basis {
            key,
            by: Principal::Cluster,
            roles,
            namespace: Namespace::default(),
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
        };
        let (decided_at, versions, aad, again) = Default::default();
        let (operation, intent) = (OperationId([0; 16]), Intent::Release);
        (
            Record {
                basis,
                one: Use {
                    operation,
                    attribution,
                    basis: 0,
                    decided_at,
                    intent,
                    versions,
                    aad,
                    again,
                },
            },
            (),
        )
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
        queue.pending.push_back(record(Vec::new()));
        assert_eq!(seal(&mut queue, 0), Some((1, 1)));
        queue.pending.extend((0..USES_MAX).map(|_| record(Vec::new())));
        queue.pending.extend((0..9).map(|n| record(vec![Anchor::Absent(vec![n; BYTES_MAX / 2])])));
        let sealed = [0, 1, 2, 3, 4].map(|steps| seal(&mut queue, steps));
        assert_eq!(sealed, [None, Some((USES_MAX, 1)), Some((2, 2)), Some((2, 2)), None]);
        queue.complete(Some(7), SPACING * 40);
        assert_eq!([12, 13].map(|steps| seal(&mut queue, steps)), [None, Some((2, 2))]);
    }
}
