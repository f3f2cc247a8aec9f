//! Creates a new log or recovers an existing one.
//!
//! Recovery verifies all files before it modifies any, so a corrupt log is left untouched.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::entry::{LogOwner, Options, PurgePoint, RecoveredLog};
use crate::error::OpenError;
use crate::files::{DataFile, Files};
use crate::format::{self, HEADER_BYTES, HeaderError, Record, RecordKind, SegmentHeader};
use crate::index::{EntryIndex, EntryLocation};
use crate::journal::{Journal, LiveSegment};
use crate::metadata::LogMetadata;
use crate::segment::{Segment, SegmentPool, is_spare, segment_path, segment_sequence};
use crate::tail::{TailFile, TailMarker};

/// Creates an empty log. The `tail` file, without which a log cannot be opened, is written last, so
/// that a partly created log is never used.
pub(crate) fn create(dir: &Path, options: &Options) -> Result<Journal, OpenError> {
    let files = &options.files;
    let io = |source| OpenError::Io { path: dir.to_owned(), source };
    files.create_dir_all(dir).map_err(io)?;
    if !files.list(dir).map_err(io)?.is_empty() {
        return Err(OpenError::NotEmpty { dir: dir.to_owned() });
    }
    let create_files = || {
        if let Some(parent) = dir.parent() {
            files.sync_dir(parent)?;
        }
        let metadata = LogMetadata::default();
        let mut pool =
            SegmentPool::new(dir, Arc::clone(files), options.identity, options.segment_bytes);
        let (segment, end) = pool.create_segment(1, &metadata, 0)?;
        let marker = TailMarker {
            oldest: 1,
            sequence: 1,
            salt: segment.salt,
            offset: end,
            last: None,
            vote_number: 0,
            vote: None,
        };
        let tail = TailFile::create(files.as_ref(), dir, options.identity, &marker)?;
        let live = VecDeque::from([LiveSegment { segment: Arc::new(segment), highest: None }]);
        Ok(Journal::new(pool, tail, live, metadata, end, options.on_sync))
    };
    create_files().map_err(io)
}

pub(crate) fn open(
    dir: &Path,
    options: &Options,
) -> Result<(Journal, EntryIndex, RecoveredLog), OpenError> {
    let files = &options.files;
    let io = |source| OpenError::Io { path: dir.to_owned(), source };
    let names = files.list(dir).map_err(io)?;
    let (tail, marker) = TailFile::open(files.as_ref(), dir, options.identity)?;

    let mut replay = LogReplay::new(dir, files.as_ref(), options.identity, marker);
    let newest = names.iter().filter_map(|name| segment_sequence(name)).max().unwrap_or(0);
    let newest = newest.max(replay.marker.sequence);
    for sequence in replay.marker.oldest..newest {
        replay.replay_sealed(sequence)?;
    }
    let rest = replay.replay_last(newest)?;
    replay.check_ends_agree()?;

    // All files have been verified, so it is now safe to modify them.
    let LogReplay { marker, metadata, index, live, .. } = replay;
    let pool = SegmentPool::new(dir, Arc::clone(files), options.identity, options.segment_bytes);
    let repair_files = || {
        let file = &live.back().expect("at least one segment was read").segment.file;
        file.write_all_at(&rest.rewrite, rest.rewrite_at)?;
        file.sync_data()?;
        for name in &names {
            // A crash during a purge leaves segments that are no longer needed.
            let stale = segment_sequence(name).is_some_and(|sequence| sequence < marker.oldest);
            if stale || is_spare(name) {
                files.remove(&dir.join(name))?;
            }
        }
        files.sync_dir(dir)?;
        let mut journal = Journal::new(pool, tail, live, metadata, rest.end, options.on_sync);
        journal.finish_recovery(rest.ended)?;
        Ok(journal)
    };
    let journal = repair_files().map_err(io)?;
    let metadata = journal.metadata();
    let recovered = RecoveredLog {
        vote: metadata.vote.clone(),
        committed: metadata.committed.clone(),
        purged: metadata.purged.clone(),
        last: metadata.last_or_purged(),
        first: index.first(),
        trimmed_bytes: rest.trimmed_bytes,
    };
    if recovered.trimmed_bytes > 0 {
        tracing::info!(bytes = recovered.trimmed_bytes, "an unfinished batch was trimmed");
    }
    Ok((journal, index, recovered))
}

/// Where the last segment's valid records end, and what recovery must rewrite in it.
struct TailRepair {
    end: u64,
    ended: bool,
    /// The offset from which recovery rewrites the newest segment file. Records not known to be
    /// synced are written again, because after a failed fsync they may exist only in the page
    /// cache. Discarded records are overwritten with zeros, so that they cannot become valid again.
    rewrite_at: u64,
    rewrite: Vec<u8>,
    trimmed_bytes: u64,
}

/// Compares whole pages first, because most of a segment of 64 MiB is usually empty.
fn length_without_trailing_zeros(mut bytes: &[u8]) -> usize {
    while let Some(rest) = bytes.strip_suffix(&[0; 4096]) {
        bytes = rest;
    }
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

type LoadedSegment = (SegmentHeader, Arc<dyn DataFile>, Vec<u8>);

struct LogReplay<'a> {
    dir: &'a Path,
    files: &'a dyn Files,
    identity: LogOwner,
    marker: TailMarker,
    metadata: LogMetadata,
    index: EntryIndex,
    live: VecDeque<LiveSegment>,
    /// Reused for each segment, because fresh memory costs more than reading a cached file.
    buffer: Vec<u8>,
}

/// A segment's contents and the extent of its valid records.
struct ScannedSegment {
    path: PathBuf,
    segment: Arc<Segment>,
    fresh: bool,
    bytes: Vec<u8>,
    /// Offset of the first byte after the last valid record.
    end: u64,
    /// The offset just past the segment's first record. That record cannot be torn, because a new
    /// segment file is synced before it gets its final name.
    start: u64,
    ended: bool,
}

impl<'a> LogReplay<'a> {
    fn new(dir: &'a Path, files: &'a dyn Files, identity: LogOwner, marker: TailMarker) -> Self {
        let metadata = LogMetadata::default();
        let index = EntryIndex::default();
        let live = VecDeque::new();
        Self { dir, files, identity, marker, metadata, index, live, buffer: Vec::new() }
    }

    /// Reads a segment that has a successor, and so must have an end record.
    fn replay_sealed(&mut self, sequence: u64) -> Result<(), OpenError> {
        let scanned = self.read(sequence)?;
        if !scanned.ended {
            return Err(OpenError::damaged(scanned.path, scanned.end, "a record is damaged"));
        }
        self.buffer = scanned.bytes;
        Ok(())
    }

    fn replay_last(&mut self, sequence: u64) -> Result<TailRepair, OpenError> {
        let mut scanned = self.read(sequence)?;
        let durable =
            if sequence == self.marker.sequence { self.marker.offset } else { scanned.start };
        let end = to_usize(scanned.end);
        // The rest of a new segment is zeros. No record starts there, because its kind is never 0.
        let used = length_without_trailing_zeros(&scanned.bytes).max(end);
        let mut trimmed_upto = end;
        if !scanned.ended {
            // Look for valid records after the first invalid one. Each record stores how far the
            // file was synced when it was written. If that is past the invalid record, the damage
            // is corruption and not a torn write.
            let mut offset = end + 8;
            while offset < used {
                let rest = &scanned.bytes[offset..];
                let Some(record) = Record::decode(scanned.segment.salt, offset as u64, rest) else {
                    offset += 8;
                    continue;
                };
                if record.synced_upto > scanned.end {
                    let description =
                        "a record is damaged, and a later record shows that it was durable";
                    return Err(OpenError::damaged(scanned.path, scanned.end, description));
                }
                offset += record.bytes();
                trimmed_upto = offset;
            }
        }
        if scanned.fresh && !scanned.ended {
            trimmed_upto = used;
        }
        scanned.bytes[end..used].fill(0);
        Ok(TailRepair {
            end: scanned.end,
            ended: scanned.ended,
            rewrite_at: durable,
            rewrite: scanned.bytes[to_usize(durable)..used].to_vec(),
            trimmed_bytes: (trimmed_upto - end) as u64,
        })
    }

    fn read(&mut self, sequence: u64) -> Result<ScannedSegment, OpenError> {
        let path = segment_path(self.dir, sequence);
        let (header, file, bytes) = self.load(&path)?;
        let damaged = |offset, description| OpenError::damaged(path.clone(), offset, description);
        if header.sequence != sequence {
            return Err(damaged(0, "the segment's header does not match its file name"));
        }
        let marked = sequence == self.marker.sequence;
        if marked && header.salt != self.marker.salt {
            return Err(damaged(0, "the segment does not match the tail marker"));
        }
        let SegmentHeader { salt, bytes: size, fresh, .. } = header;
        let segment = Arc::new(Segment { sequence, salt, bytes: size, file });
        self.live.push_back(LiveSegment { segment: Arc::clone(&segment), highest: None });

        let mut offset = HEADER_BYTES;
        let mut start = 0;
        let mut ended = false;
        let mut mark_found = false;
        while !ended {
            let Some(record) = Record::decode(salt, offset as u64, &bytes[offset..]) else { break };
            if (record.kind == RecordKind::State) != (start == 0) {
                return Err(damaged(offset as u64, "a record is out of place"));
            }
            self.apply(&record, &segment, offset as u64)
                .map_err(|description| damaged(offset as u64, description))?;
            offset += record.bytes();
            if start == 0 {
                start = offset as u64;
            }
            ended = record.kind == RecordKind::End;
            if marked && offset as u64 == self.marker.offset {
                mark_found = true;
                if self.metadata.last != self.marker.last
                    || self.metadata.vote_number != self.marker.vote_number
                    || self.metadata.vote != self.marker.vote
                {
                    return Err(damaged(
                        offset as u64,
                        "the last entry or the vote does not match the tail marker",
                    ));
                }
            }
        }
        let end = offset as u64;
        if start == 0 {
            return Err(damaged(end, "its first record is damaged"));
        }
        if marked && !mark_found {
            return Err(damaged(end, "a record that was marked as durable is damaged"));
        }
        Ok(ScannedSegment { path, segment, fresh, bytes, end, start, ended })
    }

    fn load(&mut self, path: &Path) -> Result<LoadedSegment, OpenError> {
        let io = |source| OpenError::Io { path: path.to_owned(), source };
        let file = match self.files.open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(OpenError::damaged(path, 0, "the segment is missing"));
            }
            Err(error) => return Err(io(error)),
        };
        let size = file.size().map_err(io)?;
        let mut bytes = std::mem::take(&mut self.buffer);
        if bytes.len() != to_usize(size) {
            bytes = vec![0; to_usize(size)];
        }
        file.read_exact_at(&mut bytes, 0).map_err(io)?;
        let header = SegmentHeader::decode(&bytes).map_err(|unreadable| match unreadable {
            HeaderError::Damaged(description) => OpenError::damaged(path, 0, description),
            HeaderError::Newer(scanned) => {
                let supported = format::VERSION;
                OpenError::NewerFormat { file: path.to_owned(), found: scanned, supported }
            }
        })?;
        if header.identity != self.identity {
            return Err(OpenError::WrongOwner { found: header.identity, expected: self.identity });
        }
        if header.bytes != size {
            return Err(OpenError::damaged(path, size, "the segment has a wrong size"));
        }
        Ok((header, file, bytes))
    }

    fn apply(
        &mut self,
        record: &Record<'_>,
        segment: &Arc<Segment>,
        offset: u64,
    ) -> Result<(), &'static str> {
        let Record { kind, flag, index, term, payload, .. } = *record;
        match kind {
            RecordKind::State => {
                let metadata =
                    LogMetadata::decode(payload).ok_or("the first record does not parse")?;
                if self.live.len() == 1 {
                    self.metadata = metadata;
                } else if self.metadata != metadata {
                    return Err("the segment does not continue the previous segment");
                }
            }
            RecordKind::Entry => {
                // The entry's log index must follow the last entry according to both the in-memory
                // entry table and the log's metadata. The two can disagree if a corrupt truncation
                // record named a nonexistent entry.
                let next_indexed = self.index.last().map(|(last, _)| last + 1);
                if [self.metadata.next_index(), next_indexed]
                    .into_iter()
                    .flatten()
                    .any(|next| next != index)
                {
                    return Err("an entry is out of sequence");
                }
                self.metadata.last = Some((index, term));
                let location = EntryLocation { segment: Arc::clone(segment), offset };
                self.index.push_durable(index, term, payload.len(), location);
                let live = self.live.back_mut().expect("the current segment was just added");
                live.highest = live.highest.max(Some(index));
            }
            RecordKind::Vote => {
                self.metadata.set_vote(payload.to_vec());
                if self.metadata.vote_number != index {
                    return Err("a vote is out of sequence");
                }
            }
            RecordKind::Committed => self.metadata.committed = Some(payload.to_vec()),
            RecordKind::Truncate => {
                self.metadata.last = (!flag).then_some((index, term));
                self.index.truncate((!flag).then_some(index));
            }
            RecordKind::Purged => {
                self.metadata.purge(PurgePoint { index, term, note: payload.to_vec() });
                self.index.purge(index);
            }
            RecordKind::End => {}
        }
        Ok(())
    }

    /// Checks that the replayed entries end where the metadata says, which fails if a segment with
    /// unpurged entries was deleted.
    fn check_ends_agree(&self) -> Result<(), OpenError> {
        if self.index.last() == self.metadata.last {
            return Ok(());
        }
        let path = segment_path(self.dir, self.marker.oldest);
        Err(OpenError::damaged(path, 0, "entries before this segment are missing"))
    }
}

fn to_usize(offset: u64) -> usize {
    usize::try_from(offset).expect("a segment fits in memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_zeros_end_at_the_last_other_byte() {
        assert_eq!(length_without_trailing_zeros(&[0; 10_000]), 0);
        for last in [0, 1807, 1808, 5903, 5904, 9999] {
            let mut bytes = vec![0; 10_000];
            bytes[last] = 1;
            assert_eq!(length_without_trailing_zeros(&bytes), last + 1);
        }
    }
}
