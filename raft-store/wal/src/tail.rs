//! The tail marker: a separate file that records how far the log is known to be durable.
//!
//! The file has two one-page slots that are written alternately, so a torn write leaves one valid.
//! Missing data before the position in the newer valid slot is corruption, not a torn tail.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::entry::LogOwner;
use crate::error::OpenError;
use crate::files::{DataFile, Files};
use crate::format::{self, HeaderError, counter_at, identity_at, u64_at};
use crate::metadata::{put_bytes, put_id, take, take_bytes, take_id};

const MAGIC: [u8; 8] = *b"STRMTAIL";
const SLOT_BYTES: usize = 4096;
const FILE: &str = "tail";

/// The maximum size of an encoded vote, which must fit in one page of the tail marker file.
pub(crate) const VOTE_BYTES_MAX: usize = 2048;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TailMarker {
    /// The sequence number of the oldest segment in use.
    pub(crate) oldest: u64,
    /// The sequence number of the newest segment file. The next two fields are the random salt in
    /// that file's header and the offset up to which it is durable.
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    pub(crate) offset: u64,
    /// The index and term of the last durable entry.
    pub(crate) last: Option<(u64, u64)>,
    pub(crate) vote_number: u64,
    pub(crate) vote: Option<Vec<u8>>,
}

#[derive(Debug)]
pub(crate) struct TailFile {
    file: Arc<dyn DataFile>,
    identity: LogOwner,
    /// The sequence number of the last marker written. Even numbers go to the file's first page,
    /// odd ones to the second.
    count: u64,
}

impl TailFile {
    /// Creates the tail marker file atomically, by a rename. Its presence means that the log was
    /// fully created.
    pub(crate) fn create(
        files: &dyn Files,
        dir: &Path,
        identity: LogOwner,
        marker: &TailMarker,
    ) -> io::Result<Self> {
        let temporary = dir.join("tail.new");
        let mut tail = Self { file: files.create(&temporary)?, identity, count: 1 };
        let mut bytes = tail.encode(2, marker);
        bytes.extend_from_slice(&tail.encode(3, marker));
        tail.file.write_all_at(&bytes, 0)?;
        tail.file.sync_data()?;
        tail.count = 3;
        files.rename(&temporary, &dir.join(FILE))?;
        files.sync_dir(dir)?;
        Ok(tail)
    }

    pub(crate) fn open(
        files: &dyn Files,
        dir: &Path,
        identity: LogOwner,
    ) -> Result<(Self, TailMarker), OpenError> {
        let path = dir.join(FILE);
        let io = |source| OpenError::Io { path: path.clone(), source };
        let file = match files.open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(OpenError::damaged(path, 0, "the tail marker is missing"));
            }
            Err(error) => return Err(io(error)),
        };
        if file.size().map_err(io)? != 2 * SLOT_BYTES as u64 {
            return Err(OpenError::damaged(path, 0, "the tail marker has a wrong size"));
        }
        let mut bytes = vec![0; 2 * SLOT_BYTES];
        file.read_exact_at(&mut bytes, 0).map_err(io)?;
        let mut newest: Option<(u64, TailMarker)> = None;
        let mut unreadable = None;
        for slot in bytes.as_chunks::<SLOT_BYTES>().0 {
            match decode(slot) {
                Ok((found, _, _)) if found != identity => {
                    return Err(OpenError::WrongOwner { found, expected: identity });
                }
                Ok((_, count, marker)) => {
                    if newest.as_ref().is_none_or(|(newest, _)| *newest < count) {
                        newest = Some((count, marker));
                    }
                }
                Err(HeaderError::Newer(found)) => {
                    let supported = format::VERSION;
                    return Err(OpenError::NewerFormat { file: path, found, supported });
                }
                Err(HeaderError::Damaged(what)) => unreadable = Some(what),
            }
        }
        match (newest, unreadable) {
            (None, what) => Err(OpenError::damaged(path, 0, what.unwrap_or("no slot is valid"))),
            (Some((count, marker)), what) => {
                if let Some(what) = what {
                    tracing::warn!(what, "one slot of the tail marker is torn; the other is used");
                }
                Ok((Self { file, identity, count }, marker))
            }
        }
    }

    /// Overwrites the older of the file's two marker copies, and syncs it.
    pub(crate) fn write(&mut self, marker: &TailMarker) -> io::Result<()> {
        self.count += 1;
        let slot = (self.count % 2) * SLOT_BYTES as u64;
        self.file.write_all_at(&self.encode(self.count, marker), slot)?;
        self.file.sync_data()
    }

    /// Writes `marker` to both of the copies in the tail marker file, one after the other. Recovery
    /// may fall back to either copy, so both must be updated before a log segment that they name is
    /// removed.
    pub(crate) fn write_twice(&mut self, marker: &TailMarker) -> io::Result<()> {
        self.write(marker)?;
        self.write(marker)
    }

    fn encode(&self, count: u64, marker: &TailMarker) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(SLOT_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&format::VERSION.to_le_bytes());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&self.identity.cluster);
        bytes.extend_from_slice(&self.identity.node.to_le_bytes());
        for number in
            [count, marker.oldest, marker.sequence, marker.salt, marker.offset, marker.vote_number]
        {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        put_id(&mut bytes, marker.last);
        put_bytes(&mut bytes, marker.vote.as_deref());
        bytes.resize(SLOT_BYTES, 0);
        format::write_checksum(&mut bytes);
        bytes
    }
}

fn decode(slot: &[u8]) -> Result<(LogOwner, u64, TailMarker), HeaderError> {
    format::verify_header(slot, MAGIC)?;
    let mut rest = &slot[40..];
    let marker = (|| {
        let numbers = take(&mut rest, 48)?;
        let marker = TailMarker {
            oldest: counter_at(numbers, 8)?,
            sequence: counter_at(numbers, 16)?,
            salt: u64_at(numbers, 24),
            offset: u64_at(numbers, 32),
            vote_number: counter_at(numbers, 40)?,
            last: take_id(&mut rest)?,
            vote: take_bytes(&mut rest)?,
        };
        Some((identity_at(slot, 16), counter_at(numbers, 0)?, marker))
    })();
    marker.ok_or(HeaderError::Damaged("a slot of the tail marker does not parse"))
}
