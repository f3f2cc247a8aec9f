//! Fuzz targets for snapshot and write-ahead log files. Each input is read unchanged and again with
//! corrected checksums, which would otherwise stop nearly every mutation.

use std::path::Path;
use std::sync::Arc;

use crc32c::{crc32c, crc32c_append};
use wal::fault::FaultFiles;
use wal::{Files, Log, LogOwner, Options};

const SEGMENT_BYTES: usize = 4096;
const SLOT_BYTES: usize = 4096;
/// How many bytes of fuzz input go into the tail marker, the small metadata file of the write-ahead
/// log. In a real marker the rest of each 4 KiB block is zero, unless the Raft vote stored there is
/// unusually long.
const SLOT_USED: usize = 128;

/// Parses the input as a Raft snapshot file. Backups use the same format.
pub(crate) fn snapshot(bytes: &[u8]) -> bool {
    const FOOTER: u8 = 3;
    let mut file = bytes.to_vec();
    let mut at = 8;
    while let Some(length) = length_at(&file, at + 1)
        && at + 9 + length <= file.len()
    {
        let (before, block) = file[..at + 9 + length].split_at_mut(at);
        let (head, body) = block.split_at_mut(9);
        if let (FOOTER, Some(hash)) = (head[0], body.last_chunk_mut()) {
            *hash = crypto::sha256(before);
        }
        let checksum = crc32c_append(crc32c(&head[..5]), body);
        head[5..].copy_from_slice(&checksum.to_le_bytes());
        at += 9 + length;
    }
    let is_valid = |file: &[u8]| raft_store::backup::inspect(file).is_ok();
    is_valid(bytes) | is_valid(&file)
}

/// Builds a write-ahead log from the fuzz input and opens it. The first `SLOT_USED` bytes become
/// the log's metadata file (the tail marker), and the rest its first segment file.
pub(crate) fn log_record(bytes: &[u8]) -> bool {
    let Some((slot, segment)) = bytes.split_at_checked(SLOT_USED) else { return false };
    let mut slot = slot.to_vec();
    let mut segment = segment.to_vec();
    slot.resize(SLOT_BYTES, 0);
    segment.resize(SEGMENT_BYTES, 0);
    let opens_unchanged = opens(&slot, &segment);

    for header in [&mut slot[..], &mut segment[..128]] {
        header[12..16].fill(0);
        let checksum = crc32c(header);
        header[12..16].copy_from_slice(&checksum.to_le_bytes());
    }
    let salt = segment[48..56].to_vec();
    let mut at = 128;
    while let Some(length) = length_at(&segment, at)
        && let Some(record) = segment.get_mut(at..at + (40 + length).next_multiple_of(8))
        && record[8] != 0
    {
        let checksum_prefix = [&salt[..], &(at as u64).to_le_bytes(), &record[..4]].concat();
        let checksum = crc32c_append(crc32c(&checksum_prefix), &record[8..]);
        record[4..8].copy_from_slice(&checksum.to_le_bytes());
        at += record.len();
    }
    opens_unchanged | opens(&slot, &segment)
}

/// Returns whether a write-ahead log with these file contents can be opened. If so, asserts that
/// every Raft entry that it claims to hold can be read.
fn opens(slot: &[u8], segment: &[u8]) -> bool {
    let files = FaultFiles::new();
    let dir = Path::new("/log");
    files.create_dir_all(dir).expect("the in-memory directory is created");
    files.put(&dir.join("tail"), slot.repeat(2));
    files.put(&dir.join("segment-0000000001.wal"), segment.to_vec());
    let options = Options {
        segment_bytes: SEGMENT_BYTES as u64,
        files: Arc::new(files),
        ..Options::new(LogOwner { cluster: [7; 16], node: 1 })
    };
    let Ok((log, recovered)) = Log::open(dir, options) else { return false };
    let entries = log.read(..).expect("recovered entries are readable");
    assert_eq!(entries.first().map(|entry| entry.index), recovered.first);
    if let Some(last) = entries.last() {
        assert_eq!(Some((last.index, last.term)), recovered.last);
    }
    log.close().expect("no disk faults are injected");
    true
}

fn length_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}
