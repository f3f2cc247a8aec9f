//! What became of the attempts of recent operations.
//!
//! It is derived from the newest leaves on every replica, and is no part of the state. A leader that has
//! applied an entry of its own term has applied every earlier attempt that will ever be committed, so what
//! it does not find here left nothing.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use foldhash::fast::RandomState;
use merkle_log::{Outcome, Stamp, bundle};
use model_types::OperationId;
use raft_store::{AuditFiles, Subscriber};
use tokio::time::Instant;

/// What is known of an operation.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct Fate {
    /// The highest attempt with a leaf; 0 for none.
    pub(crate) attempt: u16,
    /// Its last `released` leaf; 0 for none, as that is the leaf with which a log begins.
    pub(crate) released: u64,
}

#[derive(Debug)]
pub(crate) struct Recent(Mutex<Window>);

#[derive(Debug)]
struct Window {
    /// What each leaf says of its operation, oldest first, with the reading of `clock` then. An operation is
    /// known by the first half of its id: whoever finds one compares the leaf.
    order: VecDeque<(u64, Fate, u64)>,
    /// Of so many of those. Only a leader asks, so followers build none.
    indexed: usize,
    fates: HashMap<u64, Fate, RandomState>,
    /// Milliseconds as [`Stamp::step`] counts them, and the time of the last leaf.
    clock: (u64, u64),
    /// Since when leaves of the window may be missing: after a start, and after a snapshot.
    gap: Option<Instant>,
}

impl Default for Recent {
    fn default() -> Self {
        let (order, indexed, fates, clock) = Default::default();
        Self(Mutex::new(Window { order, indexed, fates, clock, gap: Some(Instant::now()) }))
    }
}

impl Recent {
    pub(crate) fn fate(&self, operation: OperationId) -> Fate {
        let Window { order, indexed, fates, .. } = &mut *self.window();
        for (operation, told, _) in order.range(*indexed..) {
            let fate = fates.entry(*operation).or_default();
            *fate = Fate {
                attempt: fate.attempt.max(told.attempt),
                released: fate.released.max(told.released),
            };
        }
        *indexed = order.len();
        fates.get(&half(operation.0)).copied().unwrap_or_default()
    }

    /// After the length of the window nobody repeats an operation of the gap any more.
    pub(crate) fn is_complete(&self) -> bool {
        self.window().gap.is_none_or(|since| since.elapsed() > Duration::from_millis(Stamp::WINDOW))
    }

    /// Reads the window from the files, if they have it.
    pub(crate) fn fill(&self, files: &AuditFiles) {
        let gap = self.window().gap;
        let (mut covered, mut later) = (0, None);
        for stretch in files.stretches(files.kept()).rev() {
            let Ok(stretch) = stretch else { return };
            let stamps: Vec<_> = stretch
                .leaves()
                .filter_map(|(index, leaf)| Some((index, Stamp::of(leaf).ok()?)))
                .collect();
            let mut window = self.window();
            for (index, stamp) in stamps.into_iter().rev() {
                covered += later.replace(stamp.at).map_or(0, |later| Stamp::step(stamp.at, later));
                window.note(index, &stamp);
            }
            if covered > Stamp::WINDOW {
                break;
            }
        }
        self.window().gap.take_if(|since| Some(*since) == gap);
    }

    fn window(&self) -> MutexGuard<'_, Window> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriber for Recent {
    fn appended(&self, first: u64, leaves: &[u8]) {
        let mut window = self.window();
        for (index, leaf) in (first..).zip(bundle::leaves(leaves)) {
            if let Ok(stamp) = Stamp::of(leaf) {
                window.clock = (window.clock.0 + Stamp::step(window.clock.1, stamp.at), stamp.at);
                window.note(index, &stamp);
            }
        }
        window.forget();
    }

    fn replaced(&self) {
        self.window().gap = Some(Instant::now());
    }
}

impl Window {
    /// In any order, and as often as one likes.
    fn note(&mut self, index: u64, stamp: &Stamp) {
        let is_released = stamp.outcome == Outcome::Released;
        if is_released || (stamp.attempt > 1 && stamp.outcome != Outcome::Superseded) {
            let fate =
                Fate { attempt: stamp.attempt, released: if is_released { index } else { 0 } };
            self.order.push_back((half(stamp.operation), fate, self.clock.0));
        }
    }

    fn forget(&mut self) {
        while let Some((operation, ..)) =
            self.order.pop_front_if(|(.., at)| *at + Stamp::WINDOW < self.clock.0)
        {
            if self.indexed > 0 {
                self.indexed -= 1;
                self.fates.remove(&operation);
            }
        }
        if self.order.capacity() > 8 * self.order.len().max(1_024) {
            self.order.shrink_to_fit();
            self.fates.shrink_to_fit();
        }
    }
}

fn half(operation: [u8; 16]) -> u64 {
    u64::from_be_bytes(operation.as_chunks().0[0])
}

#[cfg(test)]
mod tests {
    use merkle_log::Leaf;

    use super::*;

    fn leaf(operation: u8, attempt: u16, at: u64, outcome: Outcome) -> Vec<u8> {
        let stamp = Stamp { operation: [operation; 16], attempt, at, outcome, ..Stamp::default() };
        let mut bundle = Vec::new();
        Leaf { stamp, ..Leaf::default() }.push_to(&mut bundle);
        bundle
    }

    #[test]
    fn an_operation_is_known_for_the_window_however_the_clock_jumps() {
        let recent = Recent::default();
        let attempts = [(1, Outcome::Released), (2, Outcome::Failed), (3, Outcome::Superseded)];
        recent
            .appended(5, &attempts.map(|(attempt, outcome)| leaf(1, attempt, 0, outcome)).concat());
        for hour in 1..=21 {
            assert_eq!(recent.fate(OperationId([1; 16])), Fate { attempt: 2, released: 5 });
            recent.appended(7 + hour, &leaf(2, 1, hour * 3_600_000, Outcome::Noted));
        }
        assert_eq!(recent.fate(OperationId([1; 16])), Fate::default());
    }
}
