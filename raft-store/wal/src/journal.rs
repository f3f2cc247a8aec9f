//! Appends records to the segment files, and orders the writes and fsyncs that make them durable.
//!
//! This code is synchronous. [`crate::recover`] creates the journal and [`crate::writer`] drives
//! it.

use std::collections::VecDeque;
use std::io;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::entry::{Entry, PurgePoint, Stats};
use crate::format::{END_BYTES, Record, RecordKind, record_bytes};
use crate::index::EntryLocation;
use crate::metadata::LogMetadata;
use crate::segment::{Segment, SegmentPool};
use crate::tail::{TailFile, TailMarker};

/// A write batch of at least this size indicates heavy load. The log then waits longer before it
/// treats a pause between batches as being idle.
const BUSY_BYTES: usize = 4 << 10;
/// After a large batch, the log waits this many times longer before it considers itself idle. An
/// idle log syncs its end position to a separate file, so mistaking the pauses under heavy load for
/// idleness would double the fsyncs.
const BUSY_IDLE_FACTOR: u32 = 5;

/// A segment in use, and the highest entry index ever written to it. The segment is kept until the
/// log is purged up to that index, even if the entry was truncated.
#[derive(Debug)]
pub(crate) struct LiveSegment {
    pub(crate) segment: Arc<Segment>,
    pub(crate) highest: Option<u64>,
}

/// The location on disk of a newly written entry.
#[derive(Debug)]
pub(crate) struct WrittenEntry {
    pub(crate) index: u64,
    pub(crate) id: u64,
    pub(crate) location: EntryLocation,
}

#[derive(Debug)]
pub(crate) struct Journal {
    pool: SegmentPool,
    tail: TailFile,
    /// The segments in use, oldest first. There is always at least one, and writes go to the last.
    live: VecDeque<LiveSegment>,
    metadata: LogMetadata,
    /// A new commit position, to be written with the next batch.
    committed: Option<Vec<u8>>,
    buffer: Vec<u8>,
    /// The offset in the newest segment file at which the buffered records will be written.
    end: u64,
    /// Everything below this offset in the last segment is durable.
    synced: u64,
    /// The log's end position (segment number and offset) as last saved in the tail marker, the
    /// file that tells recovery how far the log is durable.
    marked: (u64, u64),
    synced_at: Instant,
    pub(crate) sync_times: crate::sync_times::SyncTimes,
    was_busy: bool,
    must_write_marker: bool,
    must_recycle: bool,
    written: Vec<WrittenEntry>,
    stats: Stats,
    on_sync: fn(Duration),
}

impl Journal {
    /// Creates a journal that appends to the newest segment file, which must be durable up to
    /// offset `end`. When reopening an existing log, call `finish_recovery` next.
    pub(crate) fn new(
        pool: SegmentPool,
        tail: TailFile,
        live: VecDeque<LiveSegment>,
        metadata: LogMetadata,
        end: u64,
        on_sync: fn(Duration),
    ) -> Self {
        let sequence = live.back().map_or(0, |live| live.segment.sequence);
        Self {
            pool,
            tail,
            live,
            metadata,
            committed: None,
            buffer: Vec::new(),
            end,
            synced: end,
            marked: (sequence, end),
            synced_at: Instant::now(),
            sync_times: crate::sync_times::SyncTimes::default(),
            was_busy: false,
            must_write_marker: false,
            must_recycle: false,
            written: Vec::new(),
            stats: Stats::default(),
            on_sync,
        }
    }

    /// Completes recovery by saving the log's end position in the tail marker file, which keeps two
    /// copies of it. `ended` means that the newest segment is already closed, in which case a new
    /// one is started first.
    pub(crate) fn finish_recovery(&mut self, ended: bool) -> io::Result<()> {
        if ended {
            self.make_segment(0)?;
        }
        self.write_both_markers()?;
        self.recycle()
    }

    pub(crate) fn put_entry(&mut self, entry: &Entry, id: u64) -> io::Result<()> {
        let offset = self.put(RecordKind::Entry, false, entry.index, entry.term, &entry.payload)?;
        self.metadata.last = Some((entry.index, entry.term));
        let live = self.last_mut();
        live.highest = live.highest.max(Some(entry.index));
        let location = EntryLocation { segment: Arc::clone(&live.segment), offset };
        self.written.push(WrittenEntry { index: entry.index, id, location });
        self.stats.appended += 1;
        Ok(())
    }

    pub(crate) fn put_vote(&mut self, vote: Vec<u8>) -> io::Result<()> {
        self.must_write_marker = true;
        self.put_unmarked_vote(vote)
    }

    /// Like [`Self::put_vote`], but leaves the tail marker to its next update.
    pub(crate) fn put_unmarked_vote(&mut self, vote: Vec<u8>) -> io::Result<()> {
        self.put(RecordKind::Vote, false, self.metadata.vote_number + 1, 0, &vote)?;
        self.metadata.set_vote(vote);
        Ok(())
    }

    pub(crate) fn put_truncate(&mut self, keep: Option<(u64, u64)>) -> io::Result<()> {
        let (index, term) = keep.unwrap_or_default();
        self.put(RecordKind::Truncate, keep.is_none(), index, term, &[])?;
        self.metadata.last = keep;
        Ok(())
    }

    pub(crate) fn put_purged(&mut self, purged: PurgePoint) -> io::Result<()> {
        self.put(RecordKind::Purged, false, purged.index, purged.term, &purged.note)?;
        self.metadata.purge(purged);
        self.must_recycle = true;
        Ok(())
    }

    /// Does one step of [`Log::retire_files`](crate::Log::retire_files).
    pub(crate) fn retire_files(&mut self) -> io::Result<()> {
        if self.pool.prepare_fresh_spare() {
            self.pool.remove_used_spares()?;
            self.roll(0)?;
            self.pool.reusable_from = self.last().segment.sequence;
            self.must_recycle = true;
            self.stats.retirements += 1;
        }
        Ok(())
    }

    pub(crate) fn set_committed(&mut self, committed: Vec<u8>) {
        self.committed = Some(committed);
    }

    /// Writes and syncs all buffered records, and returns the locations of the new entries.
    pub(crate) fn commit(&mut self) -> io::Result<Vec<WrittenEntry>> {
        if !self.buffer.is_empty() {
            self.put_committed()?;
            self.write_and_sync()?;
        }
        if mem::take(&mut self.must_write_marker) {
            self.write_marker()?;
        }
        if mem::take(&mut self.must_recycle) {
            self.recycle()?;
        }
        Ok(mem::take(&mut self.written))
    }

    /// Syncs pending records, then saves the log's end position in the tail marker file, so that
    /// the next startup can detect any lost record.
    pub(crate) fn close(&mut self) -> io::Result<()> {
        self.put_committed()?;
        if !self.buffer.is_empty() {
            self.write_and_sync()?;
        }
        self.write_both_markers()
    }

    /// Returns when an idle log should record its end in the tail marker file, or `None` if that
    /// file is up to date.
    pub(crate) fn marker_due(&self, idle: Duration) -> Option<Instant> {
        let idle = if self.was_busy { idle.saturating_mul(BUSY_IDLE_FACTOR) } else { idle };
        // The next write would wait for the marker, which matters if the disk is slow.
        let idle = idle.max(2 * self.sync_times.estimate());
        (self.marked != self.position()).then(|| self.synced_at + idle)
    }

    pub(crate) fn write_marker(&mut self) -> io::Result<()> {
        self.tail.write(&self.current_marker())?;
        self.marked = self.position();
        self.stats.marks += 1;
        Ok(())
    }

    /// Preallocates part of the next segment file. Called between batches, after callers have been
    /// notified.
    pub(crate) fn preallocate(&mut self) {
        // Each step delays the next batch, so spread the steps over the middle half of this segment.
        self.pool.preallocate(2 * self.end.saturating_sub(self.last().segment.bytes / 4));
    }

    pub(crate) fn metadata(&self) -> &LogMetadata {
        &self.metadata
    }

    pub(crate) fn stats(&self) -> Stats {
        let retired =
            self.live.iter().take_while(|live| live.segment.sequence < self.pool.reusable_from);
        let retired_upto = retired.map(|live| live.highest.unwrap_or(0)).max();
        Stats { segments: self.live.len() as u64, retired_upto, ..self.stats }
    }

    fn put(
        &mut self,
        kind: RecordKind,
        flag: bool,
        index: u64,
        term: u64,
        payload: &[u8],
    ) -> io::Result<u64> {
        let record_size = record_bytes(payload.len()) as u64;
        if self.next_offset() + record_size + END_BYTES > self.last().segment.bytes {
            self.roll(record_size)?;
        }
        Ok(self.encode(kind, flag, index, term, payload))
    }

    fn encode(
        &mut self,
        kind: RecordKind,
        flag: bool,
        index: u64,
        term: u64,
        payload: &[u8],
    ) -> u64 {
        let offset = self.next_offset();
        let record = Record { kind, flag, index, term, synced_upto: self.synced, payload };
        record.encode(self.last().segment.salt, offset, &mut self.buffer);
        offset
    }

    fn put_committed(&mut self) -> io::Result<()> {
        if let Some(committed) = self.committed.take() {
            self.put(RecordKind::Committed, false, 0, 0, &committed)?;
            self.metadata.committed = Some(committed);
        }
        Ok(())
    }

    /// Starts a new segment. The current segment's end record is synced before the new file is
    /// created.
    fn roll(&mut self, record_size: u64) -> io::Result<()> {
        self.encode(RecordKind::End, false, 0, 0, &[]);
        self.write_and_sync()?;
        self.make_segment(record_size)?;
        self.write_marker()
    }

    fn make_segment(&mut self, record_size: u64) -> io::Result<()> {
        let sequence = self.last().segment.sequence + 1;
        let (segment, end) = self.pool.create_segment(sequence, &self.metadata, record_size)?;
        self.live.push_back(LiveSegment { segment: Arc::new(segment), highest: None });
        self.end = end;
        self.synced = end;
        Ok(())
    }

    fn write_and_sync(&mut self) -> io::Result<()> {
        let file = Arc::clone(&self.last().segment.file);
        file.write_all_at(&self.buffer, self.end)?;
        let started_at = Instant::now();
        file.sync_data()?;
        self.synced_at = Instant::now();
        (self.on_sync)(self.synced_at - started_at);
        self.sync_times.record(self.synced_at - started_at);
        self.end = self.next_offset();
        self.synced = self.end;
        self.was_busy = self.buffer.len() >= BUSY_BYTES;
        self.stats.bytes += self.buffer.len() as u64;
        self.stats.syncs += 1;
        self.buffer.clear();
        // Do not keep the memory of one huge batch for ever.
        self.buffer.shrink_to(1 << 20);
        Ok(())
    }

    /// Recycles the segment files that hold only purged entries. First updates both copies of the
    /// tail marker, which tells recovery which segments must exist.
    fn recycle(&mut self) -> io::Result<()> {
        let Some(upto) = self.metadata.purged.as_ref().map(|purged| purged.index) else {
            return Ok(());
        };
        let mut purged = Vec::new();
        while self.live.len() > 1 && self.live[0].highest.is_none_or(|highest| highest <= upto) {
            purged.extend(self.live.pop_front().map(|live| live.segment));
        }
        self.write_both_markers()?;
        if purged.is_empty() { Ok(()) } else { self.pool.recycle(purged) }
    }

    fn write_both_markers(&mut self) -> io::Result<()> {
        self.tail.write_twice(&self.current_marker())?;
        self.marked = self.position();
        self.stats.marks += 2;
        Ok(())
    }

    fn current_marker(&self) -> TailMarker {
        let segment = &self.last().segment;
        TailMarker {
            oldest: self.live[0].segment.sequence,
            sequence: segment.sequence,
            salt: segment.salt,
            offset: self.synced,
            last: self.metadata.last,
            vote_number: self.metadata.vote_number,
            vote: self.metadata.vote.clone(),
        }
    }

    fn position(&self) -> (u64, u64) {
        (self.last().segment.sequence, self.synced)
    }

    fn next_offset(&self) -> u64 {
        self.end + self.buffer.len() as u64
    }

    fn last(&self) -> &LiveSegment {
        self.live.back().expect("a log has a segment")
    }

    fn last_mut(&mut self) -> &mut LiveSegment {
        self.live.back_mut().expect("a log has a segment")
    }
}
