//! The search for an order of one key's operations that [`KeyModel`] allows.

use std::collections::HashSet;

use super::KeyVerdict;
use super::events::Events;
use super::explanation::DeadEnd;
use super::model::KeyModel;
use crate::history::{Nanos, Operation, Outcome};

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
    /// The dead end that is latest in real time. No order gets past its operation.
    furthest: Option<DeadEnd<'a>>,
}

/// A linearized operation on the search stack. A write also records the state to restore when
/// backtracking.
#[derive(Debug)]
enum Frame {
    Read(usize),
    Write { entry: usize, before: KeyModel },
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
            furthest: None,
            entries,
        }
    }

    pub(super) fn run(mut self, budget_bytes: usize) -> KeyVerdict {
        let state_bytes = size_of::<(Vec<u64>, KeyModel)>() + size_of_val(self.placed.as_slice());
        self.place_reads();
        // The next event to consider as a write to linearize.
        let mut cursor = self.events.first();
        while self.known_left > 0 {
            if self.seen.len() * state_bytes > budget_bytes {
                return KeyVerdict::Inconclusive;
            }
            if self.place_write(cursor) {
                self.place_reads();
                cursor = self.events.first();
                continue;
            }
            let Some(next) = self.backtrack() else {
                let operations = self.entries.iter().map(|entry| entry.operation);
                return self.furthest.map_or(KeyVerdict::Inconclusive, |dead_end| {
                    KeyVerdict::Violation(dead_end.explain(operations))
                });
            };
            cursor = next;
        }
        KeyVerdict::Linearizable
    }

    /// Appends one write to the linearization order: the first, starting at event `from`, that
    /// leads to a search state not explored before. Returns `false` if there is none.
    fn place_write(&mut self, from: usize) -> bool {
        let mut event = from;
        while let Some(entry) = self.events.call(event) {
            let Entry { operation, known, pure, .. } = self.entries[entry];
            // An unknown write need never happen, so placing it without effect gains nothing.
            if !pure
                && !self.has_earlier_equivalent(entry)
                && let Some(after) = self.state.step(operation)
                && (known || after != self.state)
            {
                self.mark(entry, true);
                if self.seen.insert((self.placed.clone(), after.clone())) {
                    let before = std::mem::replace(&mut self.state, after);
                    self.events.lift(entry);
                    self.known_left -= usize::from(known);
                    self.frames.push(Frame::Write { entry, before });
                    return true;
                }
                self.mark(entry, false);
            }
            event = self.events.next(event);
        }
        // Reaching the return event of an operation that is not linearized yet is a dead end.
        if let Some(stuck) = self.events.returning(event) {
            let stuck = self.entries[stuck].operation;
            if self.furthest.as_ref().is_none_or(|it| stuck.returned > it.stuck.returned) {
                self.furthest = Some(self.dead_end(stuck));
            }
        }
        false
    }

    /// Whether `entry` is an unknown write and an earlier one with the same action is still
    /// unplaced. The two are interchangeable, so the search tries only the earlier one.
    fn has_earlier_equivalent(&self, entry: usize) -> bool {
        let Entry { operation, known, .. } = &self.entries[entry];
        !known
            && std::iter::successors(Some(self.events.first()), |it| Some(self.events.next(*it)))
                .map_while(|event| self.events.call(event).filter(|other| *other != entry))
                .map(|other| &self.entries[other])
                .any(|other| !other.known && other.operation.action == operation.action)
    }

    fn dead_end(&self, stuck: &'a Operation) -> DeadEnd<'a> {
        let mut writes = self.frames.iter().rev().filter_map(|frame| match frame {
            Frame::Read(_) => None,
            Frame::Write { entry, before } => Some((self.entries[*entry].operation, before)),
        });
        let cause = writes.clone().find(|(_, before)| before.explains(stuck));
        let cause = cause.or_else(|| writes.next()).map(|(write, before)| (write, before.clone()));
        DeadEnd { stuck, state: self.state.clone(), cause }
    }

    /// Linearizes every read-only operation that may come next and matches the current state.
    fn place_reads(&mut self) {
        let mut event = self.events.first();
        while let Some(entry) = self.events.call(event) {
            let next = self.events.next(event);
            if self.entries[entry].pure && self.state.explains(self.entries[entry].operation) {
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
    fn backtrack(&mut self) -> Option<usize> {
        loop {
            let (entry, is_write) = match self.frames.pop()? {
                Frame::Read(entry) => (entry, false),
                Frame::Write { entry, before } => {
                    self.state = before;
                    (entry, true)
                }
            };
            self.mark(entry, false);
            self.events.unlift(entry);
            self.known_left += usize::from(self.entries[entry].known);
            if is_write {
                return Some(self.events.next(self.events.call_of(entry)));
            }
        }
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
