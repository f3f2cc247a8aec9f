//! The search for an order of one key's operations that [`KeyModel`] allows.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::events::Events;
use super::model::KeyModel;
use super::verdict::Verdict;
use crate::history::{Nanos, ObservedResponse, Operation, Outcome, Phase};

/// A client operation that the linearizability search must place in a sequential order.
#[derive(Debug)]
struct Entry<'a> {
    operation: &'a Operation,
    /// The return time, or `Nanos::MAX` for a write with an unknown outcome, which may never take
    /// effect.
    returned: Nanos,
    known: bool,
    /// Whether the operation leaves the key's state unchanged.
    pure: bool,
}

#[derive(Debug)]
pub(super) struct Search<'a> {
    entries: Vec<Entry<'a>>,
    events: Events,
    placed: Vec<u64>,
    known_left: usize,
    state: KeyModel,
    frames: Vec<Frame>,
    seen: HashSet<(Vec<u64>, KeyModel)>,
    best: (usize, usize),
}

/// A linearized operation on the search stack. A write also records where to resume after
/// backtracking.
#[derive(Debug)]
enum Frame {
    Read(usize),
    Write { entry: usize, before: KeyModel, successor: usize },
}

impl<'a> Search<'a> {
    pub(super) fn new(operations: &[&'a Operation]) -> Self {
        let mut entries: Vec<_> = operations.iter().filter_map(|&one| Entry::new(one)).collect();
        entries.sort_by_key(|entry| entry.operation.called);
        Self {
            events: Events::new(
                entries.iter().map(|entry| (entry.operation.called, entry.returned)),
            ),
            placed: vec![0; entries.len().div_ceil(64)],
            known_left: entries.iter().filter(|entry| entry.known).count(),
            state: KeyModel::ABSENT,
            frames: Vec::new(),
            seen: HashSet::new(),
            best: (0, 0),
            entries,
        }
    }

    pub(super) fn run(mut self, limit: Duration) -> Verdict {
        let start = Instant::now();
        self.place_reads();
        // Where the search continues: the next event to consider as a write to linearize, and which
        // of the key states that this write can produce to try first.
        let mut cursor = (self.events.first(), 0);
        let mut steps = 0_u32;
        while self.known_left > 0 {
            steps = steps.wrapping_add(1);
            if steps.is_multiple_of(256) && start.elapsed() > limit {
                return Verdict::Inconclusive;
            }
            if self.place_write(cursor) {
                self.place_reads();
                cursor = (self.events.first(), 0);
                continue;
            }
            let Some(next) = self.backtrack() else {
                let (placed, stuck) = self.best;
                return Verdict::Violation {
                    placed,
                    of: self.entries.len(),
                    stuck_at: Box::new(self.entries[stuck].operation.clone()),
                };
            };
            cursor = next;
        }
        Verdict::Linearizable
    }

    /// Appends one write to the linearization order: the first, starting at event `from`, that
    /// leads to a search state not explored before. Returns `false` if there is none.
    fn place_write(&mut self, (from, first_successor): (usize, usize)) -> bool {
        let mut event = from;
        let mut skip = first_successor;
        while let Some(entry) = self.events.call(event) {
            if !self.entries[entry].pure {
                let successors = self.successors(entry);
                for (successor, after) in successors.into_iter().enumerate().skip(skip) {
                    self.mark(entry, true);
                    if self.seen.insert((self.placed.clone(), after.clone())) {
                        let before = std::mem::replace(&mut self.state, after);
                        self.events.lift(entry);
                        self.known_left -= usize::from(self.entries[entry].known);
                        self.frames.push(Frame::Write { entry, before, successor });
                        return true;
                    }
                    self.mark(entry, false);
                }
            }
            skip = 0;
            event = self.events.next(event);
        }
        // Reaching the return event of an operation that is not linearized yet is a dead end.
        // Remember the dead end with the most operations linearized, to show it in the failure
        // report.
        if let Some(stuck) = self.events.returning(event)
            && self.frames.len() >= self.best.0
        {
            self.best = (self.frames.len(), stuck);
        }
        false
    }

    /// Linearizes every read-only operation that may come next and matches the current state.
    fn place_reads(&mut self) {
        let mut event = self.events.first();
        while let Some(entry) = self.events.call(event) {
            let next = self.events.next(event);
            if self.entries[entry].pure && !self.successors(entry).is_empty() {
                self.mark(entry, true);
                self.events.lift(entry);
                self.known_left -= 1;
                self.frames.push(Frame::Read(entry));
                // Linearizing a read removes both its call and its return event from the event
                // list. If that return was the next event to visit, step past it.
                event = if self.events.is_return_of(next, entry) {
                    self.events.next(next)
                } else {
                    next
                };
            } else {
                event = next;
            }
        }
    }

    /// Backtracks to just before the last write, and returns where to resume the search.
    fn backtrack(&mut self) -> Option<(usize, usize)> {
        loop {
            let (entry, resume) = match self.frames.pop()? {
                Frame::Read(entry) => (entry, None),
                Frame::Write { entry, before, successor } => {
                    self.state = before;
                    (entry, Some((self.events.call_of(entry), successor + 1)))
                }
            };
            self.mark(entry, false);
            self.events.unlift(entry);
            self.known_left += usize::from(self.entries[entry].known);
            if resume.is_some() {
                return resume;
            }
        }
    }

    fn successors(&self, entry: usize) -> Vec<KeyModel> {
        let Entry { operation, known, .. } = &self.entries[entry];
        self.state.step(operation.action, known.then_some(&operation.outcome))
    }

    fn mark(&mut self, entry: usize, placed: bool) {
        let bit = 1 << (entry % 64);
        if placed {
            self.placed[entry / 64] |= bit;
        } else {
            self.placed[entry / 64] &= !bit;
        }
    }
}

impl<'a> Entry<'a> {
    /// Prepares an operation for the linearizability search. Returns `None` if it would fit any
    /// order, as a read without a response does.
    fn new(operation: &'a Operation) -> Option<Self> {
        let read = operation.action.is_read();
        match &operation.outcome {
            Outcome::Unknown if read => None,
            Outcome::Unknown => {
                Some(Self { operation, returned: Nanos::MAX, known: false, pure: false })
            }
            Outcome::Refused(code) => is_about_the_key(code).then_some(Self {
                operation,
                returned: operation.returned,
                known: true,
                pure: true,
            }),
            // The server destroys keys on a timer, so no client write in the history does it. Treat
            // a read that finds the key destroyed as the write that destroyed it.
            Outcome::Ok(ObservedResponse::Key { phase: Phase::Destroyed, .. }) => {
                Some(Self { operation, returned: operation.returned, known: true, pure: false })
            }
            Outcome::Ok(_) => {
                Some(Self { operation, returned: operation.returned, known: true, pure: read })
            }
        }
    }
}

/// Whether the error code depends on the key's state, unlike leadership, timeout, permission and
/// capacity errors.
fn is_about_the_key(code: &str) -> bool {
    matches!(code, "already_exists" | "not_found" | "wrong_state" | "cryptographic_failure")
}
