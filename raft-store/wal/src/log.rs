//! The public handle to the log. It validates writes, makes them visible to readers and queues them
//! for the writer thread.

use std::fmt;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::entry::{Entry, LogState, Options, PurgePoint, RecoveredLog, Stats};
use crate::error::{OpenError, ReadError, WriteError};
use crate::format::{Record, RecordKind, record_bytes};
use crate::index::{EntryIndex, EntryLocation};
use crate::journal::Journal;
use crate::recover;
use crate::tail::VOTE_BYTES_MAX;
use crate::writer::{WriteCallback, WriteRequest, WriterShared, WriterState};

const PAYLOAD_BYTES_MAX: usize = 256 << 20;
const NOTE_BYTES_MAX: usize = 64 << 10;

/// An open log. Clones share it; the writer thread ends when the last one is dropped.
#[derive(Clone)]
pub struct Log(Arc<LogInner>);

struct LogInner {
    shared: Arc<WriterShared>,
    writer: Mutex<Option<JoinHandle<Result<(), WriteError>>>>,
}

#[expect(clippy::needless_pass_by_value, reason = "each log takes its own options")]
impl Log {
    /// Creates an empty log in an empty or new directory. An interrupted call leaves no usable
    /// partial log.
    pub fn create(dir: &Path, options: Options) -> Result<Self, OpenError> {
        let journal = recover::create(dir, &options)?;
        Self::start(dir, &options, journal, EntryIndex::default())
    }

    /// Opens and recovers an existing log. Fails if data that was reported durable is corrupt or
    /// missing.
    pub fn open(dir: &Path, options: Options) -> Result<(Self, RecoveredLog), OpenError> {
        let (journal, index, recovered) = recover::open(dir, &options)?;
        Ok((Self::start(dir, &options, journal, index)?, recovered))
    }

    /// Appends entries. They are readable immediately, and durable when `done` is called. The queue
    /// is unbounded, so the caller must limit the writes in flight.
    pub fn append(&self, entries: Vec<Entry>, done: WriteCallback) {
        self.submit(done, |state, done| {
            let mut expected = state.metadata.next_index();
            for entry in &entries {
                if let Some(expected) = expected.filter(|expected| *expected != entry.index) {
                    let found = entry.index;
                    return WriteRequest::Rejected(
                        WriteError::OutOfOrder { expected, found },
                        done,
                    );
                }
                if let Err(error) = check_size(&entry.payload, PAYLOAD_BYTES_MAX) {
                    return WriteRequest::Rejected(error, done);
                }
                expected = Some(entry.index + 1);
            }
            let mut queued = Vec::with_capacity(entries.len());
            for entry in entries {
                state.metadata.last = Some((entry.index, entry.term));
                let entry = Arc::new(entry);
                queued.push((state.index.push_cached(Arc::clone(&entry)), entry));
            }
            WriteRequest::Append(queued, done)
        });
    }

    /// Saves the Raft vote. When `done` is called, the vote is durable both in the log and in a
    /// separate file, the tail marker.
    pub fn save_vote(&self, vote: Vec<u8>, done: WriteCallback) {
        self.submit(done, |state, done| {
            if let Err(error) = check_size(&vote, VOTE_BYTES_MAX) {
                return WriteRequest::Rejected(error, done);
            }
            state.metadata.set_vote(vote.clone());
            WriteRequest::Vote(vote, done)
        });
    }

    /// Saves a vote whose loss would be harmless. It is written with the next batch, or when the log
    /// is closed.
    pub fn save_vote_lazily(&self, vote: Vec<u8>) {
        self.submit(Box::new(drop), |state, done| {
            if let Err(error) = check_size(&vote, VOTE_BYTES_MAX) {
                return WriteRequest::Rejected(error, done);
            }
            state.metadata.set_vote(vote.clone());
            WriteRequest::LazyVote(vote)
        });
    }

    /// How long a sync takes at present. It keeps growing while the disk does not respond.
    pub fn sync_time(&self) -> Duration {
        let state = self.0.shared.lock();
        // One batch can need several syncs.
        let stalled = state.busy_since.map_or_default(|since| since.elapsed() / 4);
        state.sync_times.estimate().max(stalled)
    }

    /// Saves the commit position lazily. It is written with the next batch, or when the log is
    /// closed.
    pub fn save_committed(&self, committed: Vec<u8>) {
        self.submit(Box::new(drop), |state, done| {
            if let Err(error) = check_size(&committed, NOTE_BYTES_MAX) {
                return WriteRequest::Rejected(error, done);
            }
            state.metadata.committed = Some(committed.clone());
            WriteRequest::Committed(committed)
        });
    }

    /// Removes the entries after `index`, or all entries for `None`. `done` is called once the
    /// truncation is durable.
    pub fn truncate_after(&self, index: Option<u64>, done: WriteCallback) {
        self.submit(done, |state, done| {
            let keep = match (index, state.metadata.last) {
                (_, None) => return WriteRequest::Barrier(done),
                (Some(index), Some((last, _))) if index >= last => {
                    return WriteRequest::Barrier(done);
                }
                (index, Some(_)) => {
                    index.and_then(|index| state.index.get(index).map(|slot| (index, slot.term)))
                }
            };
            state.metadata.last = keep;
            state.index.truncate(keep.map(|(index, _)| index));
            let rest = state.metadata.last_or_purged().map(|(index, _)| index);
            state.durable = state.durable.min(rest);
            WriteRequest::Truncate(keep, done)
        });
    }

    /// Removes all entries up to and including `upto.index`, which may be past the end of the log.
    /// `done` is called once the purge is durable and unused segments are released.
    pub fn purge(&self, upto: PurgePoint, done: WriteCallback) {
        self.submit(done, |state, done| {
            if let Err(error) = check_size(&upto.note, NOTE_BYTES_MAX) {
                return WriteRequest::Rejected(error, done);
            }
            let purged = state.metadata.purged.as_ref();
            if purged.is_some_and(|purged| purged.index >= upto.index) {
                return WriteRequest::Barrier(done);
            }
            state.metadata.purge(upto.clone());
            state.index.purge(upto.index);
            WriteRequest::Purge(upto, done)
        });
    }

    /// Continues the log in a new file, and has later purges delete the present files. Otherwise a
    /// purged entry stays readable until its file is reused and overwritten.
    ///
    /// Each call prepares only a part of the new file, so that appends never wait long. Repeat it
    /// until [`Stats::retirements`] grows. Reopening the log forgets which files are retired.
    pub fn retire_files(&self, done: WriteCallback) {
        self.submit(done, |_, done| WriteRequest::RetireFiles(done));
    }

    /// Returns the entries in `range` that the log still has. Recent ones come from the cache; the
    /// rest are read from disk and checksummed.
    pub fn read(&self, range: impl RangeBounds<u64>) -> Result<Vec<Entry>, ReadError> {
        enum EntrySource {
            Memory(Arc<Entry>),
            Disk { index: u64, id: u64, term: u64, length: usize, place: EntryLocation },
        }
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        'again: loop {
            let mut sources = Vec::new();
            {
                let state = self.0.shared.lock();
                for index in clamp(range, &state.index) {
                    let slot = state.index.get(index).expect("the range was clamped");
                    sources.push(match (&slot.cached, &slot.location) {
                        (Some(entry), _) => EntrySource::Memory(Arc::clone(entry)),
                        (None, Some(location)) => EntrySource::Disk {
                            index,
                            id: slot.id,
                            term: slot.term,
                            length: slot.length,
                            place: location.clone(),
                        },
                        (None, None) => {
                            unreachable!("only durable entries are evicted from the cache")
                        }
                    });
                }
            }
            let mut entries = Vec::with_capacity(sources.len());
            for entry_source in sources {
                match entry_source {
                    EntrySource::Memory(entry) => entries.push(Entry::clone(&entry)),
                    EntrySource::Disk { index, id, term, length, place: location } => {
                        let loaded = load(&location, length);
                        let entry = loaded.map_err(|source| ReadError::Io { index, source })?;
                        match entry {
                            Some(entry) if entry.index == index && entry.term == term => {
                                entries.push(entry);
                            }
                            // The entry was removed from the log during this read, and its segment
                            // file may have been reused. That is not corruption, so restart the
                            // read.
                            Some(_) | None if !self.holds(index, id) => continue 'again,
                            Some(_) | None => return Err(ReadError::Damaged { index }),
                        }
                    }
                }
            }
            return Ok(entries);
        }
    }

    /// Index and payload size of the entries in this range, without reading them.
    pub fn entry_sizes(&self, range: impl RangeBounds<u64>) -> Vec<(u64, usize)> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        let state = self.0.shared.lock();
        clamp(range, &state.index)
            .filter_map(|index| state.index.get(index).map(|slot| (index, slot.length)))
            .collect()
    }

    /// Returns the vote, the commit and purge positions, and the range of entries.
    pub fn state(&self) -> LogState {
        let state = self.0.shared.lock();
        LogState {
            vote: state.metadata.vote.clone(),
            committed: state.metadata.committed.clone(),
            purged: state.metadata.purged.clone(),
            last: state.metadata.last_or_purged(),
            first: state.index.first(),
        }
    }

    /// Returns the highest durable index, or 0 if no entry is durable. Use [`Log::on_durable`] to
    /// wait for entry 0 itself.
    pub fn durable_index(&self) -> u64 {
        self.0.shared.lock().durable.unwrap_or(0)
    }

    /// Calls `done` when the entry with this index is durable; at once if it is already.
    pub fn on_durable(&self, index: u64, done: WriteCallback) {
        let outcome = {
            let mut state = self.0.shared.lock();
            if state.durable >= Some(index) {
                Ok(())
            } else if let Some(error) = &state.stopped {
                Err(error.clone())
            } else {
                state.waiters.push((index, done));
                return;
            }
        };
        done(outcome);
    }

    /// Returns the write counters and the current number of segments.
    pub fn stats(&self) -> Stats {
        self.0.shared.lock().stats
    }

    /// Writes all queued requests, saves the log's end position and stops the writer thread,
    /// closing the log for all clones. Must not be called from a completion callback.
    pub fn close(self) -> Result<(), WriteError> {
        self.0.stop()
    }

    fn start(
        dir: &Path,
        options: &Options,
        journal: Journal,
        index: EntryIndex,
    ) -> Result<Self, OpenError> {
        let metadata = journal.metadata().clone();
        let state = WriterState {
            queue: std::collections::VecDeque::new(),
            index,
            durable: metadata.last_or_purged().map(|(index, _)| index),
            metadata,
            waiters: Vec::new(),
            stopped: None,
            stats: journal.stats(),
            sync_times: crate::sync_times::SyncTimes::default(),
            busy_since: None,
        };
        let shared = Arc::new(WriterShared::new(
            state,
            options.idle_mark,
            options.cache_bytes,
            options.on_busy,
        ));
        let runner = Arc::clone(&shared);
        let writer = thread::Builder::new()
            .name("wal".to_owned())
            .spawn(move || runner.run(journal))
            .map_err(|source| OpenError::Io { path: dir.to_owned(), source })?;
        Ok(Self(Arc::new(LogInner { shared, writer: Mutex::new(Some(writer)) })))
    }

    /// Calls `prepare` to update the in-memory log, and queues the disk write that it returns. Both
    /// happen under one lock, so that writes reach the disk in the order in which readers saw them.
    fn submit(
        &self,
        done: WriteCallback,
        prepare: impl FnOnce(&mut WriterState, WriteCallback) -> WriteRequest,
    ) {
        let mut state = self.0.shared.lock();
        if let Some(error) = state.stopped.clone() {
            drop(state);
            return done(Err(error));
        }
        let operation = prepare(&mut state, done);
        // Do not wake the writer just for a commit position, which is written with the next batch.
        let is_work = operation.needs_write();
        state.queue.push_back(operation);
        drop(state);
        if is_work {
            self.0.shared.wake();
        }
    }

    fn holds(&self, index: u64, id: u64) -> bool {
        self.0.shared.lock().index.get(index).is_some_and(|slot| slot.id == id)
    }
}

impl LogInner {
    fn stop(&self) -> Result<(), WriteError> {
        self.shared.lock().stopped.get_or_insert(WriteError::Closed);
        self.shared.wake();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        match writer {
            // Skip the join if this is the writer thread itself, which happens when a completion
            // callback drops the last handle to the log.
            Some(writer) if writer.thread().id() == thread::current().id() => Ok(()),
            Some(writer) => writer.join().unwrap_or(Err(WriteError::Closed)),
            None => Err(WriteError::Closed),
        }
    }
}

impl Drop for LogInner {
    fn drop(&mut self) {
        // Ignore the error: the writer thread has already logged it and passed it to all waiting
        // callers.
        let _ = self.stop();
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").field("state", &self.state()).finish_non_exhaustive()
    }
}

fn load(location: &EntryLocation, length: usize) -> io::Result<Option<Entry>> {
    let mut bytes = vec![0; record_bytes(length)];
    location.segment.file.read_exact_at(&mut bytes, location.offset)?;
    let record = Record::decode(location.segment.salt, location.offset, &bytes);
    Ok(record.filter(|record| record.kind == RecordKind::Entry).map(|record| Entry {
        index: record.index,
        term: record.term,
        payload: record.payload.to_vec(),
    }))
}

fn clamp(range: (Bound<u64>, Bound<u64>), index: &EntryIndex) -> RangeInclusive<u64> {
    #[expect(clippy::reversed_empty_ranges, reason = "the range is intentionally empty")]
    let empty = 1..=0;
    let (Some(first), Some((last, _))) = (index.first(), index.last()) else { return empty };
    let start = match range.0 {
        Bound::Included(start) => start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => first,
    };
    let end = match range.1 {
        Bound::Included(end) => end,
        Bound::Excluded(0) => return empty,
        Bound::Excluded(after) => after - 1,
        Bound::Unbounded => last,
    };
    start.max(first)..=end.min(last)
}

fn check_size(bytes: &[u8], limit: usize) -> Result<(), WriteError> {
    if bytes.len() <= limit {
        return Ok(());
    }
    Err(WriteError::TooLarge { found: bytes.len(), limit })
}
