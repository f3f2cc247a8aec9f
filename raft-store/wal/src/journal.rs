//! The end of the log: what is written, in which order, and when it is durable.
//!
//! No threads and no callbacks: [`crate::recover`] creates it, [`crate::writer`] calls it.

use std::collections::VecDeque;
use std::io;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::entry::{Entry, Purged, Stats};
use crate::format::{END_BYTES, Kind, Record, record_bytes};
use crate::index::Place;
use crate::metadata::Metadata;
use crate::segment::{Segment, SegmentPool};
use crate::tail::{Mark, Tail};

/// So many bytes in one sync come from many writers, whose next batch may take a while to gather.
const BUSY_BYTES: usize = 4 << 10;
/// After such a sync the log counts as idle so many times later, or each batch would cost two syncs.
const BUSY_PATIENCE: u32 = 5;

/// A segment in use, and the highest index ever written to it. If that is above the purge, the
/// segment is kept, even if the entry was truncated since.
#[derive(Debug)]
pub(crate) struct LiveSegment {
    pub(crate) segment: Arc<Segment>,
    pub(crate) highest: Option<u64>,
}

/// An entry that has become durable, and its place.
#[derive(Debug)]
pub(crate) struct Placed {
    pub(crate) index: u64,
    pub(crate) id: u64,
    pub(crate) place: Place,
}

#[derive(Debug)]
pub(crate) struct Journal {
    pool: SegmentPool,
    tail: Tail,
    /// Oldest first; the last one is written to. Never empty.
    live: VecDeque<LiveSegment>,
    metadata: Metadata,
    /// A committed marker that waits for the next batch.
    committed: Option<Vec<u8>>,
    buffer: Vec<u8>,
    /// Offset in the last segment at which the buffer begins.
    end: u64,
    /// Everything below this offset in the last segment is durable.
    synced: u64,
    /// Sequence and offset in the newest tail marker.
    marked: (u64, u64),
    synced_at: Instant,
    was_busy: bool,
    must_mark: bool,
    must_recycle: bool,
    placed: Vec<Placed>,
    stats: Stats,
    on_sync: fn(Duration),
}

impl Journal {
    /// The segments are durable up to `end`. Call [`Journal::settle`] next, so that the tail marker
    /// says so.
    pub(crate) fn new(
        pool: SegmentPool,
        tail: Tail,
        live: VecDeque<LiveSegment>,
        metadata: Metadata,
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
            was_busy: false,
            must_mark: false,
            must_recycle: false,
            placed: Vec::new(),
            stats: Stats::default(),
            on_sync,
        }
    }

    /// Completes a recovery: writes what was found to both slots of the tail marker. If `ended`,
    /// the last segment was full and has no successor yet.
    pub(crate) fn settle(&mut self, ended: bool) -> io::Result<()> {
        if ended {
            self.make_segment(0)?;
        }
        self.mark_twice()?;
        self.recycle()
    }

    pub(crate) fn put_entry(&mut self, entry: &Entry, id: u64) -> io::Result<()> {
        let offset = self.put(Kind::Entry, false, entry.index, entry.term, &entry.payload)?;
        self.metadata.last = Some((entry.index, entry.term));
        let live = self.last_mut();
        live.highest = live.highest.max(Some(entry.index));
        let place = Place { segment: Arc::clone(&live.segment), offset };
        self.placed.push(Placed { index: entry.index, id, place });
        self.stats.appended += 1;
        Ok(())
    }

    pub(crate) fn put_vote(&mut self, vote: Vec<u8>) -> io::Result<()> {
        self.put(Kind::Vote, false, self.metadata.vote_number + 1, 0, &vote)?;
        self.metadata.set_vote(vote);
        self.must_mark = true;
        Ok(())
    }

    pub(crate) fn put_truncate(&mut self, keep: Option<(u64, u64)>) -> io::Result<()> {
        let (index, term) = keep.unwrap_or_default();
        self.put(Kind::Truncate, keep.is_none(), index, term, &[])?;
        self.metadata.last = keep;
        Ok(())
    }

    pub(crate) fn put_purged(&mut self, purged: Purged) -> io::Result<()> {
        self.put(Kind::Purged, false, purged.index, purged.term, &purged.note)?;
        self.metadata.purge(purged);
        self.must_recycle = true;
        Ok(())
    }

    pub(crate) fn set_committed(&mut self, committed: Vec<u8>) {
        self.committed = Some(committed);
    }

    /// Makes everything put so far durable, and returns the places of its entries.
    pub(crate) fn commit(&mut self) -> io::Result<Vec<Placed>> {
        if !self.buffer.is_empty() {
            self.put_committed()?;
            self.write_and_sync()?;
        }
        if mem::take(&mut self.must_mark) {
            self.mark()?;
        }
        if mem::take(&mut self.must_recycle) {
            self.recycle()?;
        }
        Ok(mem::take(&mut self.placed))
    }

    /// Writes what is pending and moves both slots of the tail marker to the end.
    pub(crate) fn close(&mut self) -> io::Result<()> {
        self.put_committed()?;
        if !self.buffer.is_empty() {
            self.write_and_sync()?;
        }
        self.mark_twice()
    }

    /// When the tail marker should be updated if nothing else happens; `None` if it is up to date.
    pub(crate) fn mark_due(&self, idle: Duration) -> Option<Instant> {
        let idle = if self.was_busy { idle.saturating_mul(BUSY_PATIENCE) } else { idle };
        (self.marked != self.position()).then(|| self.synced_at + idle)
    }

    pub(crate) fn mark(&mut self) -> io::Result<()> {
        self.tail.write(&self.marking())?;
        self.marked = self.position();
        self.stats.marks += 1;
        Ok(())
    }

    /// Prepares a little of the next segment. Called when no caller waits.
    pub(crate) fn prepare(&mut self) {
        if self.end > self.last().segment.bytes / 4 {
            self.pool.prepare();
        }
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    pub(crate) fn stats(&self) -> Stats {
        Stats { segments: self.live.len() as u64, ..self.stats }
    }

    fn put(
        &mut self,
        kind: Kind,
        flag: bool,
        index: u64,
        term: u64,
        payload: &[u8],
    ) -> io::Result<u64> {
        let room = record_bytes(payload.len()) as u64;
        if self.next_offset() + room + END_BYTES > self.last().segment.bytes {
            self.roll(room)?;
        }
        Ok(self.encode(kind, flag, index, term, payload))
    }

    fn encode(&mut self, kind: Kind, flag: bool, index: u64, term: u64, payload: &[u8]) -> u64 {
        let offset = self.next_offset();
        let record = Record { kind, flag, index, term, synced_upto: self.synced, payload };
        record.encode(self.last().segment.salt, offset, &mut self.buffer);
        offset
    }

    fn put_committed(&mut self) -> io::Result<()> {
        if let Some(committed) = self.committed.take() {
            self.put(Kind::Committed, false, 0, 0, &committed)?;
            self.metadata.committed = Some(committed);
        }
        Ok(())
    }

    /// Makes the end of the segment durable before its successor exists.
    fn roll(&mut self, room: u64) -> io::Result<()> {
        self.encode(Kind::End, false, 0, 0, &[]);
        self.write_and_sync()?;
        self.make_segment(room)?;
        self.mark()
    }

    fn make_segment(&mut self, room: u64) -> io::Result<()> {
        let sequence = self.last().segment.sequence + 1;
        let (segment, end) = self.pool.make(sequence, &self.metadata, room)?;
        self.live.push_back(LiveSegment { segment: Arc::new(segment), highest: None });
        self.end = end;
        self.synced = end;
        Ok(())
    }

    fn write_and_sync(&mut self) -> io::Result<()> {
        let file = Arc::clone(&self.last().segment.file);
        file.write_all_at(&self.buffer, self.end)?;
        let began = Instant::now();
        file.sync_data()?;
        self.synced_at = Instant::now();
        (self.on_sync)(self.synced_at - began);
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

    /// Releases the segments that hold only purged entries. Both slots of the tail marker are
    /// updated first, because neither may name a removed segment.
    fn recycle(&mut self) -> io::Result<()> {
        let Some(upto) = self.metadata.purged.as_ref().map(|purged| purged.index) else {
            return Ok(());
        };
        let mut purged = Vec::new();
        while self.live.len() > 1 && self.live[0].highest.is_none_or(|highest| highest <= upto) {
            purged.extend(self.live.pop_front().map(|live| live.segment));
        }
        self.mark_twice()?;
        if purged.is_empty() { Ok(()) } else { self.pool.recycle(purged) }
    }

    fn mark_twice(&mut self) -> io::Result<()> {
        self.tail.write_twice(&self.marking())?;
        self.marked = self.position();
        self.stats.marks += 2;
        Ok(())
    }

    fn marking(&self) -> Mark {
        let segment = &self.last().segment;
        Mark {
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
