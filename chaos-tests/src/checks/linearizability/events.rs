//! A linked list of the call and return events of client operations. The linearizability search
//! removes an operation when it orders it, and puts it back when it backtracks.

use crate::history::Nanos;

/// The call and return events of the operations not yet linearized, in time order. This is a doubly
/// linked list stored in vectors, with a sentinel at each end.
#[derive(Debug)]
pub(super) struct Events {
    next: Vec<usize>,
    previous: Vec<usize>,
    kind: Vec<Event>,
    call: Vec<usize>,
    r#return: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    End,
    Call(usize),
    Return(usize),
}

impl Events {
    /// Builds the list from each operation's call and return time.
    pub(super) fn new(times: impl ExactSizeIterator<Item = (Nanos, Nanos)>) -> Self {
        let count = times.len();
        let mut order = Vec::with_capacity(2 * count);
        for (n, (called, returned)) in times.enumerate() {
            // On a tie, calls sort before returns, so that the two operations count as concurrent.
            order.push((called, 0, Event::Call(n)));
            order.push((returned, 1, Event::Return(n)));
        }
        order.sort_by_key(|(time, rank, _)| (*time, *rank));
        let mut kind = vec![Event::End];
        kind.extend(order.into_iter().map(|(_, _, event)| event));
        kind.push(Event::End);
        let last = kind.len() - 1;
        let (mut call, mut r#return) = (vec![0; count], vec![0; count]);
        for (index, event) in kind.iter().enumerate() {
            match *event {
                Event::End => {}
                Event::Call(entry) => call[entry] = index,
                Event::Return(entry) => r#return[entry] = index,
            }
        }
        Self {
            next: (1..=last).chain([last]).collect(),
            previous: [0].into_iter().chain(0..last).collect(),
            kind,
            call,
            r#return,
        }
    }

    pub(super) fn first(&self) -> usize {
        self.next[0]
    }

    pub(super) fn next(&self, event: usize) -> usize {
        self.next[event]
    }

    pub(super) fn call(&self, event: usize) -> Option<usize> {
        match self.kind[event] {
            Event::Call(entry) => Some(entry),
            Event::End | Event::Return(_) => None,
        }
    }

    pub(super) fn returning(&self, event: usize) -> Option<usize> {
        match self.kind[event] {
            Event::Return(entry) => Some(entry),
            Event::End | Event::Call(_) => None,
        }
    }

    pub(super) fn is_return_of(&self, event: usize, entry: usize) -> bool {
        self.r#return[entry] == event
    }

    pub(super) fn call_of(&self, entry: usize) -> usize {
        self.call[entry]
    }

    pub(super) fn lift(&mut self, entry: usize) {
        for event in [self.call[entry], self.r#return[entry]] {
            let before = self.previous[event];
            let after = self.next[event];
            self.next[before] = after;
            self.previous[after] = before;
        }
    }

    /// Reinserts the call and return events that the last `lift` removed.
    pub(super) fn unlift(&mut self, entry: usize) {
        for event in [self.r#return[entry], self.call[entry]] {
            let before = self.previous[event];
            let after = self.next[event];
            self.next[before] = event;
            self.previous[after] = event;
        }
    }
}
