//! Group commit: which records go into the next batch, and when.
//!
//! It is asked at each arrival and each completion. An idle leader proposes a record at once and alone. A busy
//! one lets the callers that it has just answered catch up, and the uses that wait for a processor, because a
//! batch costs as much as ten requests (docs/adr/0032).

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
const BUSY_SPACING: Duration = Duration::from_millis(10);
const BUSY_CALLERS: usize = 16;
const GATHERED_MAX: usize = 256;
/// For each record that is missing. Those that come more slowly leave the processors time for small batches.
const GATHERING_EACH: Duration = Duration::from_micros(200);
const GATHERING_MAX: Duration = Duration::from_millis(20);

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
    /// Costly uses that wait for a processor. Their records will come.
    pub(crate) backlog: usize,
    /// The first leaf of the last batch that was applied.
    applied: u64,
    sealed_at: Instant,
    round: Duration,
    /// The next batch waits for so many records, until then at most.
    gathering: Option<(usize, Instant)>,
    gathered_in_vain: bool,
    is_busy: bool,
}

impl<W> Queue<W> {
    pub(crate) fn new(term: u64, now: Instant) -> Self {
        let (pending, in_hand, lost, in_flight, round, gathering) = Default::default();
        Self {
            term,
            pending,
            in_hand,
            lost,
            in_flight,
            backlog: 0,
            applied: 0,
            sealed_at: now,
            round,
            gathering,
            gathered_in_vain: false,
            is_busy: false,
        }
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
                .is_none_or(|(count, until)| self.pending.len() >= count || now >= until),
            IN_FLIGHT_MAX.. => false,
            _ => is_spaced || self.pending.len() >= USES_MAX,
        };
        if !has_place || (self.pending.is_empty() && self.lost.is_empty()) {
            return None;
        }
        self.sealed_at = now;
        self.gathered_in_vain =
            self.gathering.take().is_some_and(|(count, _)| self.pending.len() < count);
        self.in_flight.push_back(self.applied);
        let lost = self.lost.drain(..self.lost.len().min(LOST_MAX)).collect();
        let mut batch = Uses { answered: self.in_flight[0], lost, ..Uses::default() };
        let (mut places, mut waiting, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
        while waiting.len() < USES_MAX
            && bytes < BYTES_MAX
            && let Some((Record { basis, one }, waiter)) = self.pending.pop_front()
        {
            let next = places.len();
            let basis = *places.entry(basis).or_insert_with_key(|basis| {
                bytes += 192 + basis.policies.iter().map(String::len).sum::<usize>();
                bytes += basis.anchors.iter().map(bytes_of).sum::<usize>();
                next
            });
            let details: usize = one.attribution.details.iter().map(|(_, value)| value.len()).sum();
            bytes += 80 + one.attribution.request_id.len() + details + 32 * one.versions.len();
            batch.uses.push(Use { basis, ..one });
            waiting.push(waiter);
        }
        let mut bases = Vec::from_iter(places);
        bases.sort_unstable_by_key(|(_, place)| *place);
        batch.bases = bases.into_iter().map(|(basis, _)| basis).collect();
        Some((batch, waiting))
    }

    /// `first` is the first leaf of the batch, if it was applied.
    pub(crate) fn complete(&mut self, first: Option<u64>, round: Duration) {
        self.in_flight.pop_front();
        self.applied = self.applied.max(first.unwrap_or(0));
        self.round = round;
    }

    /// After a completion, at which so many callers waited. Returns when to ask again if they do not come back.
    pub(crate) fn gather(&mut self, callers: usize, now: Instant) -> Option<Instant> {
        self.is_busy = callers >= BUSY_CALLERS;
        // Requests that do not depend on answers pile up in a wait, and would be the reason for the next.
        let is_worth_it = !std::mem::take(&mut self.gathered_in_vain) && self.is_busy;
        // The last ones keep the processors busy during the commit.
        let count = (callers - callers / 16).min(GATHERED_MAX);
        let missing = u32::try_from(count.saturating_sub(self.pending.len())).unwrap_or(0);
        self.gathering = (is_worth_it && self.in_flight.is_empty() && missing > 0)
            .then(|| (count, now + GATHERING_MAX.min(GATHERING_EACH * missing)));
        self.gathering.map(|(_, until)| until)
    }
}

/// About what it takes in the log.
fn bytes_of(anchor: &Anchor) -> usize {
    32 + match anchor {
        Anchor::Key { name, .. } | Anchor::KeyRules { name, .. } => name.len(),
        Anchor::Absent(record) | Anchor::Revised { record, .. } => record.len(),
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
            queue.pending.extend((0..records).map(|_| record(Vec::new())));
            assert_eq!(queue.seal(began + after).is_some(), is_sealed, "{backlog}, {records}");
        }
    }

    #[test]
    fn only_a_busy_leader_gathers_and_not_again_after_it_was_in_vain() {
        let (mut queue, mut now) = (Queue::new(1, Instant::now()), Instant::now());
        for (callers, come, waits) in [
            (1, 1, false),
            (15, 1, false),
            (64, 60, false),
            (500, GATHERED_MAX, false),
            (64, 59, true),
            (64, 1, false),
            (16, 1, true),
        ] {
            queue.complete(Some(1), BUSY_SPACING);
            let until = queue.gather(callers, now);
            queue.pending.extend((0..come).map(|_| record(Vec::new())));
            if waits {
                assert!(queue.seal(now).is_none());
                now += GATHERING_EACH * u32::try_from(callers / 16 * 15).unwrap();
                assert_eq!(until, Some(now));
            }
            assert_eq!(queue.seal(now).unwrap().1.len(), come);
        }
    }
}
