//! The format of files of any size, which are processed in constant memory.
//!
//! ```text
//! magic "SRSTREAM" | format u8 = 1 | u32 BE length of the wrapped data key | key | salt 16 | chunks
//! magic "SRSTREAM" | format u8 = 2 | length | key | salt | SHA-256 of the format 1 header | chunks
//! ```
//!
//! The chunks use STREAM (Hoang, Reyhanitabar, Rogaway, Vizár 2015) over AES-256-GCM, with 64 KiB
//! of plaintext each and the nonce `0^7 | u32 BE counter | u8 last`. The chunk key is derived from
//! the data key and salt with HKDF-SHA256, and is bound to the whole format 1 header. Format 2 is a
//! file whose data key was rewrapped without changing the chunks.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use std::io::{self, Read};

use aws_lc_rs::aead::{AES_256_GCM, LessSafeKey, Nonce};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

pub use self::reader::FileReader;
pub use self::writer::FileWriter;
use super::{DataKey, FormatError, TAG_BYTES};

/// The bytes at the start of every encrypted file.
pub const MAGIC: &[u8; 8] = b"SRSTREAM";
/// The plaintext of each chunk but the last. Writes and reads of this size are the fastest.
pub const CHUNK_BYTES: usize = 64 * 1024;
const ENCRYPTED_CHUNK_BYTES: usize = CHUNK_BYTES + TAG_BYTES;
const FORMAT: u8 = 1;
const FORMAT_REWRAPPED: u8 = 2;
const SALT_BYTES: usize = 16;
const WRAPPED_KEY_MAX: u32 = 64 * 1024;

/// The header of an encrypted file.
#[derive(Debug)]
pub struct FileHeader {
    wrapped_key: Vec<u8>,
    salt: [u8; SALT_BYTES],
    /// The SHA-256 digest of the header before any rewrapping. The chunk key depends on it.
    original_digest: [u8; 32],
}

impl FileHeader {
    /// Reads the header, and leaves `source` at the first chunk.
    pub fn read(source: &mut dyn Read) -> io::Result<Self> {
        let mut magic = Vec::new();
        source.take(MAGIC.len() as u64).read_to_end(&mut magic)?;
        if magic != MAGIC {
            return Err(FormatError::NotAFile.into());
        }
        let mut fields = [0; 5];
        read_field(source, &mut fields)?;
        let [format, length @ ..] = fields;
        if ![FORMAT, FORMAT_REWRAPPED].contains(&format) {
            return Err(FormatError::UnknownFormat(format).into());
        }
        let length = u32::from_be_bytes(length);
        if length > WRAPPED_KEY_MAX {
            return Err(FormatError::WrappedKeyTooLong.into());
        }
        let mut wrapped_key = vec![0; length as usize];
        let mut salt = [0; SALT_BYTES];
        read_field(source, &mut wrapped_key)?;
        read_field(source, &mut salt)?;
        let mut header = Self::new(wrapped_key, salt)?;
        if format == FORMAT_REWRAPPED {
            read_field(source, &mut header.original_digest)?;
        }
        Ok(header)
    }

    /// Returns the file's data key, encrypted under a key that the cluster holds.
    pub fn wrapped_key(&self) -> &[u8] {
        &self.wrapped_key
    }

    /// Returns whether the data key has been rewrapped since the file was encrypted.
    pub fn was_rewrapped(&self) -> bool {
        Self::new(self.wrapped_key.clone(), self.salt)
            .is_ok_and(|original| original.original_digest != self.original_digest)
    }

    /// Encodes a replacement header with another encrypted copy of the same data key. The chunks
    /// stay valid.
    pub fn rewrapped(&self, wrapped_key: &[u8]) -> Result<Vec<u8>, FormatError> {
        let mut header = encode(FORMAT_REWRAPPED, wrapped_key, &self.salt)?;
        header.extend_from_slice(&self.original_digest);
        Ok(header)
    }

    fn new(wrapped_key: Vec<u8>, salt: [u8; SALT_BYTES]) -> Result<Self, FormatError> {
        let original_digest = digest(&SHA256, &encode(FORMAT, &wrapped_key, &salt)?);
        let original_digest = original_digest.as_ref().try_into().expect("SHA-256 has 32 bytes");
        Ok(Self { wrapped_key, salt, original_digest })
    }

    fn chunk_key(&self, data_key: &DataKey) -> LessSafeKey {
        let info = [&b"strongroom.stream.v1\0"[..], &self.original_digest];
        let extracted = Salt::new(HKDF_SHA256, &self.salt).extract(&data_key.0);
        let key = extracted.expand(&info, &AES_256_GCM).expect("HKDF-SHA256 gives 32 bytes");
        LessSafeKey::new(key.into())
    }
}

fn read_field(source: &mut dyn Read, field: &mut [u8]) -> io::Result<()> {
    source.read_exact(field).map_err(|error| {
        let has_ended = error.kind() == io::ErrorKind::UnexpectedEof;
        if has_ended { FormatError::TruncatedFile.into() } else { error }
    })
}

fn encode(format: u8, wrapped_key: &[u8], salt: &[u8; SALT_BYTES]) -> Result<Vec<u8>, FormatError> {
    let length = u32::try_from(wrapped_key.len())
        .ok()
        .filter(|length| *length <= WRAPPED_KEY_MAX)
        .ok_or(FormatError::WrappedKeyTooLong)?;
    Ok([&MAGIC[..], &[format], &length.to_be_bytes(), wrapped_key, salt].concat())
}

fn nonce(chunk_index: u64, is_last: bool) -> Result<Nonce, FormatError> {
    let counter = u32::try_from(chunk_index).map_err(|_| FormatError::TooManyChunks)?;
    let mut nonce = [0; 12];
    nonce[7..11].copy_from_slice(&counter.to_be_bytes());
    nonce[11] = u8::from(is_last);
    Ok(Nonce::assume_unique_for_key(nonce))
}

/// The error of every call after the one that failed.
fn already_failed() -> io::Error {
    io::Error::other("the encrypted file cannot be continued after an earlier error")
}
