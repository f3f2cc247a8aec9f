//! The writer thread. It commits all queued requests as one batch, then runs their callbacks in
//! order.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::entry::{Entry, PurgePoint, Stats};
use crate::error::WriteError;
use crate::index::EntryIndex;
use crate::journal::{Journal, WrittenEntry};
use crate::metadata::LogMetadata;

/// A completion callback. The writer thread calls it once, in request order, so a slow callback
/// delays the log. If the log has already stopped, it runs immediately on the caller's thread.
pub type WriteCallback = Box<dyn FnOnce(Result<(), WriteError>) + Send>;

pub(crate) enum WriteRequest {
    /// Appends entries, each paired with its unique ID in the in-memory index.
    Append(Vec<(u64, Arc<Entry>)>, WriteCallback),
    /// Writes nothing, but completes only after all earlier requests.
    Barrier(WriteCallback),
    Committed(Vec<u8>),
    Purge(PurgePoint, WriteCallback),
    Rejected(WriteError, WriteCallback),
    RetireFiles(WriteCallback),
    Truncate(Option<(u64, u64)>, WriteCallback),
    Vote(Vec<u8>, WriteCallback),
    /// A vote that may wait for the next batch.
    LazyVote(Vec<u8>),
}

/// State shared between the log handles and the writer thread. One lock covers the queue, index and
/// metadata, so they all see writes in the same order.
pub(crate) struct WriterState {
    pub(crate) queue: VecDeque<WriteRequest>,
    /// The entries visible to readers, including those still queued for writing.
    pub(crate) index: EntryIndex,
    pub(crate) metadata: LogMetadata,
    pub(crate) durable: Option<u64>,
    pub(crate) waiters: Vec<(u64, WriteCallback)>,
    /// Set once the log is closed or has failed. Further writes get this error.
    pub(crate) stopped: Option<WriteError>,
    pub(crate) stats: Stats,
    pub(crate) sync_times: crate::sync_times::SyncTimes,
    /// When the writer began its present work.
    pub(crate) busy_since: Option<Instant>,
}

pub(crate) struct WriterShared {
    state: Mutex<WriterState>,
    work: Condvar,
    idle_mark: Duration,
    cache_bytes: usize,
    on_busy: fn(bool),
}

enum WriterAction {
    Batch(VecDeque<WriteRequest>),
    Mark,
    Stop,
}

impl WriterShared {
    pub(crate) fn new(
        state: WriterState,
        idle_mark: Duration,
        cache_bytes: usize,
        on_busy: fn(bool),
    ) -> Self {
        Self { state: Mutex::new(state), work: Condvar::new(), idle_mark, cache_bytes, on_busy }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, WriterState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn wake(&self) {
        self.work.notify_one();
    }

    /// The main function of the writer thread.
    pub(crate) fn run(&self, mut journal: Journal) -> Result<(), WriteError> {
        let outcome = catch_unwind(AssertUnwindSafe(|| self.serve(&mut journal)))
            .unwrap_or_else(|_| Err(poisoned(&"the writer or a callback panicked")));
        let error = match &outcome {
            Ok(()) => WriteError::Closed,
            Err(error) => {
                tracing::error!(%error, "the log has stopped");
                error.clone()
            }
        };
        let (queue, waiters) = {
            let mut state = self.lock();
            state.stopped = Some(error.clone());
            (std::mem::take(&mut state.queue), std::mem::take(&mut state.waiters))
        };
        let waiting = queue.into_iter().filter_map(WriteRequest::into_done);
        for done in waiting.chain(waiters.into_iter().map(|(_, done)| done)) {
            // A panic in one callback must not keep the others from being called.
            let _ = catch_unwind(AssertUnwindSafe(|| done(Err(error.clone()))));
        }
        outcome
    }

    fn serve(&self, journal: &mut Journal) -> Result<(), WriteError> {
        loop {
            let action = self.next(journal);
            (self.on_busy)(true);
            match action {
                WriterAction::Batch(operations) => {
                    let mut callbacks = Vec::with_capacity(operations.len());
                    match write(journal, operations, &mut callbacks) {
                        Ok(written) => self.publish(journal, written, callbacks),
                        Err(error) => {
                            let error = poisoned(&error);
                            // Mark the log as stopped before running callbacks, so that none of
                            // them can queue another write.
                            self.lock().stopped = Some(error.clone());
                            for (done, _) in callbacks {
                                done(Err(error.clone()));
                            }
                            return Err(error);
                        }
                    }
                    journal.preallocate();
                }
                WriterAction::Mark => journal.write_marker().map_err(|error| poisoned(&error))?,
                WriterAction::Stop => return journal.close().map_err(|error| poisoned(&error)),
            }
            (self.on_busy)(false);
        }
    }

    fn next(&self, journal: &Journal) -> WriterAction {
        let mut state = self.lock();
        state.busy_since = None;
        loop {
            // A commit position alone is no reason to write. It waits for the next batch.
            let is_stopped = state.stopped.is_some();
            if state.queue.iter().any(|request| is_stopped || request.needs_write()) {
                state.busy_since = Some(Instant::now());
                return WriterAction::Batch(std::mem::take(&mut state.queue));
            }
            if is_stopped {
                return WriterAction::Stop;
            }
            let due = journal.marker_due(self.idle_mark);
            let Some(due) = due else {
                state = self.work.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let Some(rest) = due.checked_duration_since(Instant::now()).filter(|r| !r.is_zero())
            else {
                state.busy_since = Some(Instant::now());
                return WriterAction::Mark;
            };
            let waited = self.work.wait_timeout(state, rest);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Records the disk locations of a synced batch in the index, then runs the completion
    /// callbacks in order.
    fn publish(
        &self,
        journal: &Journal,
        written: Vec<WrittenEntry>,
        callbacks: Vec<(WriteCallback, Result<(), WriteError>)>,
    ) {
        let ready = {
            let mut state = self.lock();
            let purged = journal.metadata().purged.as_ref().map(|purged| purged.index);
            state.durable = state.durable.max(purged);
            for WrittenEntry { index, id, location } in written {
                if state.index.set_location(index, id, location) {
                    state.durable = state.durable.max(Some(index));
                }
            }
            state.index.evict(self.cache_bytes);
            state.stats = journal.stats();
            state.sync_times = journal.sync_times;
            let durable = state.durable;
            let waiters = std::mem::take(&mut state.waiters);
            let (ready, waiting): (Vec<_>, Vec<_>) =
                waiters.into_iter().partition(|(index, _)| Some(*index) <= durable);
            state.waiters = waiting;
            ready
        };
        for (done, outcome) in callbacks {
            done(outcome);
        }
        for (_, done) in ready {
            done(Ok(()));
        }
    }
}

fn write(
    journal: &mut Journal,
    operations: VecDeque<WriteRequest>,
    callbacks: &mut Vec<(WriteCallback, Result<(), WriteError>)>,
) -> io::Result<Vec<WrittenEntry>> {
    let mut outcome = Ok(());
    for operation in operations {
        let (put, done) = match operation {
            // An earlier write in this batch failed. Skip the remaining writes, but keep their
            // callbacks so that they receive the error.
            operation if outcome.is_err() => {
                callbacks.extend(operation.into_done().map(|done| (done, Ok(()))));
                continue;
            }
            WriteRequest::Append(entries, done) => {
                let mut entries = entries.iter();
                (entries.try_for_each(|(id, entry)| journal.put_entry(entry, *id)), done)
            }
            WriteRequest::Barrier(done) => (Ok(()), done),
            WriteRequest::Committed(committed) => {
                journal.set_committed(committed);
                continue;
            }
            WriteRequest::LazyVote(vote) => {
                outcome = journal.put_unmarked_vote(vote);
                continue;
            }
            WriteRequest::Purge(purged, done) => (journal.put_purged(purged), done),
            WriteRequest::Rejected(error, done) => {
                callbacks.push((done, Err(error)));
                continue;
            }
            WriteRequest::RetireFiles(done) => (journal.retire_files(), done),
            WriteRequest::Truncate(keep, done) => (journal.put_truncate(keep), done),
            WriteRequest::Vote(vote, done) => (journal.put_vote(vote), done),
        };
        callbacks.push((done, Ok(())));
        outcome = put;
    }
    outcome?;
    journal.commit()
}

fn poisoned(cause: &impl ToString) -> WriteError {
    WriteError::Poisoned { cause: cause.to_string().into() }
}

impl WriteRequest {
    pub(crate) fn needs_write(&self) -> bool {
        !matches!(self, Self::Committed(_) | Self::LazyVote(_))
    }

    fn into_done(self) -> Option<WriteCallback> {
        match self {
            Self::Append(_, done)
            | Self::Barrier(done)
            | Self::Purge(_, done)
            | Self::Rejected(_, done)
            | Self::RetireFiles(done)
            | Self::Truncate(_, done)
            | Self::Vote(_, done) => Some(done),
            Self::Committed(_) | Self::LazyVote(_) => None,
        }
    }
}
