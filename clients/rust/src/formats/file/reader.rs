//! Decrypts a file in order, or in byte ranges.

use std::fmt;
use std::io::{self, BufRead, Read, Seek, SeekFrom};

use aws_lc_rs::aead::{Aad, LessSafeKey};
use zeroize::Zeroizing;

use super::{CHUNK_BYTES, ENCRYPTED_CHUNK_BYTES, FileHeader, already_failed, nonce};
use crate::formats::{DataKey, FormatError, TAG_BYTES};

/// Reads the plaintext of an encrypted file. It can seek if its source can.
///
/// Each chunk is authenticated before any of it is returned, so what was read before an error is
/// authentic but incomplete. After an error, reads keep failing until a seek succeeds.
pub struct FileReader<R> {
    source: R,
    key: LessSafeKey,
    /// Holds one encrypted chunk and one more byte. If that byte arrives, another chunk follows.
    buffer: Zeroizing<Vec<u8>>,
    state: State,
    /// The offset in the plaintext of the next read.
    position: u64,
    /// How many bytes of the source were read or skipped since the header.
    source_offset: u64,
    /// Known since the first seek.
    extent: Option<Extent>,
}

#[derive(Clone, Copy)]
enum State {
    /// The source is at the start of the chunk with this index.
    Before(u64),
    /// The buffer begins with the plaintext of this chunk.
    Loaded(Chunk),
    Failed,
}

#[derive(Clone, Copy)]
struct Chunk {
    index: u64,
    plaintext_bytes: usize,
    is_last: bool,
}

impl Chunk {
    fn start(self) -> u64 {
        self.index * CHUNK_BYTES as u64
    }

    fn end(self) -> u64 {
        self.start() + self.plaintext_bytes as u64
    }
}

#[derive(Clone, Copy)]
struct Extent {
    /// The position in the source of the first chunk.
    chunks_start: u64,
    last_chunk: Chunk,
}

impl<R: Read> FileReader<R> {
    /// Continues after `header`, which was read from `source`. `data_key` must be the plaintext of
    /// the header's key.
    pub fn new(header: &FileHeader, data_key: &DataKey, source: R) -> Self {
        Self {
            source,
            key: header.chunk_key(data_key),
            buffer: Zeroizing::new(vec![0; ENCRYPTED_CHUNK_BYTES + 1]),
            state: State::Before(0),
            position: 0,
            source_offset: 0,
            extent: None,
        }
    }

    /// Reads and decrypts a chunk, of which the buffer already has `filled` bytes.
    fn load(&mut self, index: u64, mut filled: usize) -> io::Result<Chunk> {
        self.state = State::Failed;
        while filled < self.buffer.len() {
            match self.source.read(&mut self.buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => {
                    filled += count;
                    self.source_offset += count as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        // Only an empty file may have an empty chunk, so that each plaintext has one encoding.
        if filled < TAG_BYTES || (filled == TAG_BYTES && index > 0) {
            return Err(FormatError::TruncatedFile.into());
        }
        let is_last = filled <= ENCRYPTED_CHUNK_BYTES;
        let encrypted = &mut self.buffer[..filled.min(ENCRYPTED_CHUNK_BYTES)];
        let plaintext = self
            .key
            .open_in_place(nonce(index, is_last)?, Aad::empty(), encrypted)
            .map_err(|_| FormatError::ModifiedFile)?;
        let chunk = Chunk { index, plaintext_bytes: plaintext.len(), is_last };
        self.state = State::Loaded(chunk);
        Ok(chunk)
    }
}

impl<R: Read + Seek> FileReader<R> {
    /// Returns the size of the plaintext. The first call verifies the last chunk, which detects a
    /// truncated file.
    pub fn plaintext_len(&mut self) -> io::Result<u64> {
        Ok(self.extent()?.last_chunk.end())
    }

    fn extent(&mut self) -> io::Result<Extent> {
        if let Some(extent) = self.extent {
            return Ok(extent);
        }
        let chunks_start = self.source.stream_position()?.saturating_sub(self.source_offset);
        self.state = State::Failed;
        self.source_offset = self.source.seek(SeekFrom::End(0))?.saturating_sub(chunks_start);
        let last_index = self.source_offset.saturating_sub(1) / ENCRYPTED_CHUNK_BYTES as u64;
        self.seek_source(chunks_start, last_index)?;
        let last_chunk = self.load(last_index, 0)?;
        // The file can grow meanwhile.
        if !last_chunk.is_last {
            self.state = State::Failed;
            return Err(FormatError::TruncatedFile.into());
        }
        let extent = *self.extent.insert(Extent { chunks_start, last_chunk });
        self.move_to(self.position, extent)?;
        Ok(extent)
    }

    fn move_to(&mut self, position: u64, extent: Extent) -> io::Result<()> {
        self.position = position;
        let index = extent.last_chunk.index.min(position / CHUNK_BYTES as u64);
        let is_loaded = matches!(self.state, State::Loaded(chunk) if chunk.index == index);
        if is_loaded { Ok(()) } else { self.seek_source(extent.chunks_start, index) }
    }

    fn seek_source(&mut self, chunks_start: u64, index: u64) -> io::Result<()> {
        self.state = State::Failed;
        let offset = index * ENCRYPTED_CHUNK_BYTES as u64;
        self.source.seek(SeekFrom::Start(chunks_start + offset))?;
        self.source_offset = offset;
        self.state = State::Before(index);
        Ok(())
    }
}

impl<R: Read> BufRead for FileReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        let chunk = match self.state {
            State::Before(index) => self.load(index, 0)?,
            State::Loaded(chunk) if chunk.is_last || self.position < chunk.end() => chunk,
            State::Loaded(chunk) => {
                self.buffer[0] = self.buffer[ENCRYPTED_CHUNK_BYTES];
                self.load(chunk.index + 1, 1)?
            }
            State::Failed => return Err(already_failed()),
        };
        let offset = usize::try_from(self.position - chunk.start()).unwrap_or(usize::MAX);
        Ok(self.buffer.get(offset..chunk.plaintext_bytes).unwrap_or_default())
    }

    fn consume(&mut self, count: usize) {
        self.position += count as u64;
    }
}

impl<R: Read> Read for FileReader<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(target)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read + Seek> Seek for FileReader<R> {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        let extent = self.extent()?;
        let position = match target {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
            SeekFrom::End(distance) => extent.last_chunk.end().checked_add_signed(distance),
        };
        let position = position.ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, "the position is negative or too large")
        })?;
        self.move_to(position, extent).map(|()| position)
    }

    fn stream_position(&mut self) -> io::Result<u64> {
        Ok(self.position)
    }
}

impl<R> fmt::Debug for FileReader<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileReader").field("position", &self.position).finish_non_exhaustive()
    }
}
