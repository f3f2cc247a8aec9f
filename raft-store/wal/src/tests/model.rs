//! A reference model of the log, and generators for random sequences of operations.

use std::collections::BTreeMap;
use std::sync::mpsc;

use proptest::prelude::*;

use super::entry;
use crate::fault::Random;
use crate::{Entry, Log, PurgePoint, WriteError};

#[derive(Clone, Debug)]
pub(crate) enum Change {
    Append(Vec<Entry>),
    Committed(Vec<u8>),
    Purge(PurgePoint),
    RetireFiles,
    Truncate(Option<u64>),
    Vote(Vec<u8>),
}

/// The expected contents of a log. The commit position is left out, because it is saved lazily.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LogModel {
    pub(crate) vote: Option<Vec<u8>>,
    pub(crate) purged: Option<PurgePoint>,
    pub(crate) entries: BTreeMap<u64, Entry>,
}

impl LogModel {
    pub(crate) fn apply(&mut self, change: &Change) {
        match change.clone() {
            Change::Append(entries) => {
                self.entries.extend(entries.into_iter().map(|entry| (entry.index, entry)));
            }
            Change::Committed(_) | Change::RetireFiles => {}
            Change::Purge(purged) => {
                self.entries.retain(|index, _| *index > purged.index);
                self.purged = Some(purged);
            }
            Change::Truncate(keep) => {
                self.entries.retain(|index, _| keep.is_some_and(|keep| *index <= keep));
            }
            Change::Vote(vote) => self.vote = Some(vote),
        }
    }

    pub(crate) fn of(log: &Log) -> Self {
        let state = log.state();
        let entries = log.read(..).expect("read succeeds");
        assert_eq!(state.first, entries.first().map(|entry| entry.index));
        let last = entries.last().map(|entry| (entry.index, entry.term));
        let purged = state.purged.as_ref().map(|purged| (purged.index, purged.term));
        assert_eq!(state.last, last.or(purged));
        let entries = entries.into_iter().map(|entry| (entry.index, entry)).collect();
        Self { vote: state.vote, purged: state.purged, entries }
    }

    fn next(&self) -> u64 {
        let last = self.entries.keys().next_back().copied();
        last.or(self.purged.as_ref().map(|purged| purged.index)).map_or(1, |last| last + 1)
    }
}

/// A randomly generated operation, expressed relative to the log's current contents.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Append { count: usize, length: usize },
    Committed,
    Purge { back: u64 },
    Reopen,
    RetireFiles,
    Truncate { back: u64 },
    TruncateAll,
    Vote,
}

impl Step {
    /// Turns this step into a concrete write. `number` makes its data unique.
    pub(crate) fn change(&self, model: &LogModel, number: u64) -> Option<Change> {
        let next = model.next();
        let bytes = number.to_le_bytes().to_vec();
        let floor = model.purged.as_ref().map_or(0, |purged| purged.index);
        Some(match *self {
            Self::Append { count, length } => {
                let end = next + count as u64;
                Change::Append((next..end).map(|index| entry(index, number, length)).collect())
            }
            Self::Committed => Change::Committed(bytes),
            Self::Purge { back } => {
                let index = (next + 1).saturating_sub(back);
                if index <= floor {
                    return None;
                }
                Change::Purge(PurgePoint { index, term: number, note: bytes })
            }
            Self::Truncate { back } => {
                Change::Truncate(Some((next - 1).saturating_sub(back).max(floor)))
            }
            Self::RetireFiles => Change::RetireFiles,
            Self::TruncateAll => Change::Truncate(None),
            Self::Vote => Change::Vote(bytes),
            Self::Reopen => return None,
        })
    }
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (1..6usize, prop_oneof![4 => 0..200usize, 1 => 600..1500usize, 1 => Just(5000)])
            .prop_map(|(count, length)| Step::Append { count, length }),
        2 => Just(Step::Committed),
        2 => (0..12u64).prop_map(|back| Step::Purge { back }),
        2 => Just(Step::Reopen),
        1 => Just(Step::RetireFiles),
        3 => (0..8u64).prop_map(|back| Step::Truncate { back }),
        1 => Just(Step::TruncateAll),
        2 => Just(Step::Vote),
    ]
}

/// Generates a reproducible sequence of steps from `seed`, with the same weights as the proptest
/// strategy.
pub(crate) fn history(seed: u64, steps: usize) -> Vec<Step> {
    let mut random = Random(seed);
    (0..steps)
        .map(|_| match random.below(21) {
            0..=7 => {
                let lengths = [0, 8, 90, 180, 600, 1500, 5000];
                let length = lengths[usize::try_from(random.below(7)).unwrap()];
                Step::Append { count: usize::try_from(1 + random.below(4)).unwrap(), length }
            }
            8..=9 => Step::Committed,
            10..=11 => Step::Purge { back: random.below(8) },
            12..=13 => Step::Reopen,
            14..=16 => Step::Truncate { back: random.below(8) },
            17 => Step::TruncateAll,
            18 => Step::RetireFiles,
            _ => Step::Vote,
        })
        .collect()
}

pub(crate) type Outcome = (usize, Result<(), WriteError>);

pub(crate) fn request(log: &Log, change: Change, number: usize, outcomes: &mpsc::Sender<Outcome>) {
    let outcomes = outcomes.clone();
    let done: crate::WriteCallback = Box::new(move |outcome| {
        let _ = outcomes.send((number, outcome));
    });
    match change {
        Change::Append(entries) => log.append(entries, done),
        Change::Committed(committed) => {
            log.save_committed(committed);
            done(Ok(()));
        }
        Change::Purge(purged) => log.purge(purged, done),
        Change::RetireFiles => log.retire_files(done),
        Change::Truncate(keep) => log.truncate_after(keep, done),
        Change::Vote(vote) => log.save_vote(vote, done),
    }
}

pub(crate) fn write_and_wait(log: &Log, change: Change) {
    let (sender, outcomes) = mpsc::channel();
    request(log, change, 0, &sender);
    outcomes.recv().expect("done is called").1.expect("write succeeds");
}
