//! Encrypts a file chunk by chunk.

use std::fmt;
use std::io::{self, Write};

use aws_lc_rs::aead::{Aad, LessSafeKey};
use zeroize::Zeroizing;

use super::{
    CHUNK_BYTES, ENCRYPTED_CHUNK_BYTES, FORMAT, FileHeader, SALT_BYTES, already_failed, encode,
    nonce,
};
use crate::formats::{DataKey, FormatError, random};

/// Encrypts what is written to it. The file is complete only after [`FileWriter::finish`].
///
/// If the writer is dropped earlier, or a write fails, the file has no last chunk, and every reader
/// rejects it. [`Write::flush`] passes on only the chunks that are already encrypted.
#[must_use = "the file is incomplete until `finish` is called"]
pub struct FileWriter<W> {
    target: W,
    key: LessSafeKey,
    /// The header, until the first chunk is written.
    header: Vec<u8>,
    /// The plaintext of the next chunk. A full one waits here until it is known not to be the last.
    chunk: Zeroizing<Vec<u8>>,
    chunk_index: u64,
    has_failed: bool,
}

impl<W: Write> FileWriter<W> {
    /// Starts a file, without any I/O. `wrapped_key` must be the encrypted form of `data_key`.
    pub fn new(data_key: &DataKey, wrapped_key: &[u8], target: W) -> Result<Self, FormatError> {
        Self::with_salt(data_key, wrapped_key, random()?, target)
    }

    pub(super) fn with_salt(
        data_key: &DataKey,
        wrapped_key: &[u8],
        salt: [u8; SALT_BYTES],
        target: W,
    ) -> Result<Self, FormatError> {
        Ok(Self {
            target,
            key: FileHeader::new(wrapped_key.to_vec(), salt)?.chunk_key(data_key),
            header: encode(FORMAT, wrapped_key, &salt)?,
            // Reallocation would leave a copy of the plaintext in memory.
            chunk: Zeroizing::new(Vec::with_capacity(ENCRYPTED_CHUNK_BYTES)),
            chunk_index: 0,
            has_failed: false,
        })
    }

    /// Writes the last chunk, flushes the target and returns it.
    pub fn finish(mut self) -> io::Result<W> {
        self.write_chunk(true)?;
        self.target.flush()?;
        Ok(self.target)
    }

    fn write_chunk(&mut self, is_last: bool) -> io::Result<()> {
        // A second attempt would reuse the nonce, and repeat the bytes of a partial write.
        if std::mem::replace(&mut self.has_failed, true) {
            return Err(already_failed());
        }
        let nonce = nonce(self.chunk_index, is_last)?;
        self.key
            .seal_in_place_append_tag(nonce, Aad::empty(), &mut *self.chunk)
            .expect("a chunk is far below the limit of AES-GCM");
        self.target.write_all(&std::mem::take(&mut self.header))?;
        self.target.write_all(&self.chunk)?;
        self.chunk.clear();
        self.chunk_index += 1;
        self.has_failed = false;
        Ok(())
    }
}

impl<W: Write> Write for FileWriter<W> {
    fn write(&mut self, plaintext: &[u8]) -> io::Result<usize> {
        if self.chunk.len() >= CHUNK_BYTES && !plaintext.is_empty() {
            self.write_chunk(false)?;
        }
        let count = plaintext.len().min(CHUNK_BYTES.saturating_sub(self.chunk.len()));
        self.chunk.extend_from_slice(&plaintext[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

impl<W> fmt::Debug for FileWriter<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileWriter").finish_non_exhaustive()
    }
}
