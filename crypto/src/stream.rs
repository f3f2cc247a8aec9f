//! Encrypts files of any size in constant memory.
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
//!
//! Each chunk is authenticated before its plaintext is written, which detects truncation,
//! reordering and modification. Output written before an error is authentic but incomplete, so
//! callers should write to a temporary file and rename it on success.

use std::io::{self, Read, Write};

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::{SecretBytes, sha256};

/// The magic bytes at the start of every encrypted file.
pub const MAGIC: &[u8; 8] = b"SRSTREAM";
const FORMAT: u8 = 1;
const FORMAT_REWRAPPED: u8 = 2;
const SALT_LEN: usize = 16;
const TAG_LEN: usize = 16;
const CHUNK_LEN: usize = 64 * 1024;
const WRAPPED_MAX: usize = 64 * 1024;

/// An error while encrypting or decrypting a file.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    #[error("this is not an encrypted file of Strongroom")]
    NotEncrypted,
    #[error("the file has format {0}, this program reads formats 1 and 2")]
    Format(u8),
    #[error("the file is truncated")]
    Truncated,
    #[error("the file does not open: it was changed, or the key is not its key")]
    AuthenticationFailed,
    #[error("the file is too long: {0}")]
    TooLong(&'static str),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the operating system's random number generator failed: {0}")]
    Random(#[from] getrandom::Error),
}

/// The header of an encrypted file. It contains the wrapped data key, which the cluster must
/// unwrap.
#[derive(Debug)]
pub struct StreamHeader {
    wrapped_key: Vec<u8>,
    salt: [u8; SALT_LEN],
    /// The SHA-256 digest of the file's header before any rewrapping of its data key. It is an
    /// input to deriving the key that encrypts the file's chunks.
    original_header_digest: [u8; 32],
}

impl StreamHeader {
    /// Reads the header, leaving `source` positioned at the first chunk.
    pub fn read(source: &mut impl Read) -> Result<Self, StreamError> {
        let mut bytes = vec![0; MAGIC.len() + 1 + 4];
        let got = read_full(source, &mut bytes)?;
        if got < MAGIC.len() || !bytes.starts_with(MAGIC) {
            return Err(StreamError::NotEncrypted);
        }
        if got < bytes.len() {
            return Err(StreamError::Truncated);
        }
        let format = bytes[MAGIC.len()];
        if ![FORMAT, FORMAT_REWRAPPED].contains(&format) {
            return Err(StreamError::Format(format));
        }
        let length = u32::from_be_bytes(bytes[MAGIC.len() + 1..].try_into().expect("four bytes"));
        let length = usize::try_from(length)
            .ok()
            .filter(|length| *length <= WRAPPED_MAX)
            .ok_or(StreamError::TooLong("its wrapped data key"))?;
        let mut wrapped_key = vec![0; length];
        let mut salt = [0; SALT_LEN];
        let mut original_digest = [0; 32];
        let digest_len = if format == FORMAT_REWRAPPED { original_digest.len() } else { 0 };
        for part in [&mut wrapped_key[..], &mut salt, &mut original_digest[..digest_len]] {
            if read_full(source, part)? < part.len() {
                return Err(StreamError::Truncated);
            }
        }
        if format == FORMAT {
            Self::new(&wrapped_key, &salt)
        } else {
            Ok(Self { wrapped_key, salt, original_header_digest: original_digest })
        }
    }

    /// Returns the file's data key, encrypted under a key that the cluster holds.
    pub fn wrapped_key(&self) -> &[u8] {
        &self.wrapped_key
    }

    /// Returns whether the data key has been rewrapped since the file was encrypted.
    pub fn was_rewrapped(&self) -> bool {
        Self::new(&self.wrapped_key, &self.salt)
            .is_ok_and(|original| original.original_header_digest != self.original_header_digest)
    }

    /// Encodes a replacement header with a rewrapped copy of the same data key. The chunks stay
    /// valid.
    pub fn rewrapped(&self, wrapped_key: &[u8]) -> Result<Vec<u8>, StreamError> {
        Ok([&encoded(FORMAT_REWRAPPED, wrapped_key, &self.salt)?[..], &self.original_header_digest]
            .concat())
    }

    fn new(wrapped_key: &[u8], salt: &[u8; SALT_LEN]) -> Result<Self, StreamError> {
        let original_digest = sha256(&encoded(FORMAT, wrapped_key, salt)?);
        Ok(Self {
            wrapped_key: wrapped_key.to_vec(),
            salt: *salt,
            original_header_digest: original_digest,
        })
    }

    fn key(&self, data_key: &SecretBytes) -> LessSafeKey {
        let salt = &self.salt;
        let info = [&b"strongroom.stream.v1\0"[..], &self.original_header_digest].concat();
        let mut key = Zeroizing::new([0; 32]);
        data_key
            .expose(|data_key| Hkdf::<Sha256>::new(Some(salt), data_key))
            .expand(&info, &mut *key)
            .expect("HKDF-SHA256 gives 32 bytes");
        let key = UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes");
        LessSafeKey::new(key)
    }
}

/// Encrypts all of `source`. `progress` receives the number of plaintext bytes processed so far.
pub fn encrypt(
    data_key: &SecretBytes,
    wrapped_key: &[u8],
    source: &mut impl Read,
    target: &mut impl Write,
    progress: impl FnMut(u64),
) -> Result<u64, StreamError> {
    let mut salt = [0; SALT_LEN];
    crate::random(&mut salt)?;
    encrypt_with(data_key, wrapped_key, &salt, source, target, progress)
}

/// Decrypts the chunks after the header. `progress` receives the number of plaintext bytes written
/// so far.
pub fn decrypt(
    header: &StreamHeader,
    data_key: &SecretBytes,
    source: &mut impl Read,
    target: &mut impl Write,
    mut progress: impl FnMut(u64),
) -> Result<u64, StreamError> {
    let key = header.key(data_key);
    let mut chunks = Chunks::new(source, CHUNK_LEN + TAG_LEN)?;
    let mut done = 0;
    while let Some(Chunk { counter, last, bytes }) = chunks.next()? {
        // Only an empty file may have an empty chunk, so that each plaintext has a single valid
        // encoding.
        if bytes.len() < TAG_LEN || (bytes.len() == TAG_LEN && counter > 0) {
            return Err(StreamError::Truncated);
        }
        let plaintext = key
            .open_in_place(nonce(counter, last), Aad::empty(), bytes)
            .map_err(|_| StreamError::AuthenticationFailed)?;
        target.write_all(plaintext)?;
        done += plaintext.len() as u64;
        progress(done);
    }
    target.flush()?;
    Ok(done)
}

fn encrypt_with(
    data_key: &SecretBytes,
    wrapped_key: &[u8],
    salt: &[u8; SALT_LEN],
    source: &mut impl Read,
    target: &mut impl Write,
    mut progress: impl FnMut(u64),
) -> Result<u64, StreamError> {
    let header = StreamHeader::new(wrapped_key, salt)?;
    let key = header.key(data_key);
    target.write_all(&encoded(FORMAT, wrapped_key, salt)?)?;
    let mut chunks = Chunks::new(source, CHUNK_LEN)?;
    let mut done = 0;
    while let Some(Chunk { counter, last, bytes }) = chunks.next()? {
        done += bytes.len() as u64;
        let tag = key
            .seal_in_place_separate_tag(nonce(counter, last), Aad::empty(), bytes)
            .expect("a chunk is far below the limit of AES-GCM");
        target.write_all(bytes)?;
        target.write_all(tag.as_ref())?;
        progress(done);
    }
    target.flush()?;
    Ok(done)
}

fn encoded(format: u8, wrapped_key: &[u8], salt: &[u8; SALT_LEN]) -> Result<Vec<u8>, StreamError> {
    let length = u32::try_from(wrapped_key.len())
        .ok()
        .filter(|_| wrapped_key.len() <= WRAPPED_MAX)
        .ok_or(StreamError::TooLong("its wrapped data key"))?;
    Ok([&MAGIC[..], &[format], &length.to_be_bytes(), wrapped_key, salt].concat())
}

fn nonce(counter: u32, last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[7..11].copy_from_slice(&counter.to_be_bytes());
    nonce[11] = u8::from(last);
    Nonce::assume_unique_for_key(nonce)
}

/// Reads a source in chunks, with one chunk of lookahead to detect the last.
struct Chunks<'a, R> {
    source: &'a mut R,
    size: usize,
    current: Zeroizing<Vec<u8>>,
    ahead: Zeroizing<Vec<u8>>,
    ahead_length: Option<usize>,
    counter: u32,
}

struct Chunk<'a> {
    counter: u32,
    last: bool,
    bytes: &'a mut [u8],
}

impl<'a, R: Read> Chunks<'a, R> {
    fn new(source: &'a mut R, size: usize) -> io::Result<Self> {
        let mut ahead = Zeroizing::new(vec![0; size]);
        let length = read_full(source, &mut ahead)?;
        let current = Zeroizing::new(vec![0; size]);
        Ok(Self { source, size, current, ahead, ahead_length: Some(length), counter: 0 })
    }

    fn next(&mut self) -> Result<Option<Chunk<'_>>, StreamError> {
        let Some(length) = self.ahead_length.take() else { return Ok(None) };
        std::mem::swap(&mut self.current, &mut self.ahead);
        if length == self.size {
            let next = read_full(self.source, &mut self.ahead)?;
            self.ahead_length = (next > 0).then_some(next);
        }
        let counter = self.counter;
        let last = self.ahead_length.is_none();
        if !last {
            self.counter =
                counter.checked_add(1).ok_or(StreamError::TooLong("more than 2^32 chunks"))?;
        }
        Ok(Some(Chunk { counter, last, bytes: &mut self.current[..length] }))
    }
}

/// Reads until the buffer is full or the source ends.
fn read_full(source: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match source.read(&mut buffer[done..]) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data_key() -> SecretBytes {
        SecretBytes::from_zeroizing(vec![9; 32].into())
    }

    fn encrypted(plaintext: &[u8]) -> Vec<u8> {
        let mut file = Vec::new();
        let mut seen = 0;
        let done =
            encrypt(&data_key(), b"wrapped", &mut &*plaintext, &mut file, |n| seen = n).unwrap();
        assert_eq!((done, seen), (plaintext.len() as u64, plaintext.len() as u64));
        file
    }

    fn decrypted(mut file: &[u8], key: &SecretBytes) -> Result<Vec<u8>, StreamError> {
        let header = StreamHeader::read(&mut file)?;
        assert!(header.wrapped_key().len() <= WRAPPED_MAX);
        let mut plaintext = Vec::new();
        decrypt(&header, key, &mut file, &mut plaintext, |_| {})?;
        Ok(plaintext)
    }

    #[test]
    fn sizes_around_chunk_boundaries_round_trip() {
        for size in
            [0, 1, CHUNK_LEN - 1, CHUNK_LEN, CHUNK_LEN + 1, 2 * CHUNK_LEN, 3 * CHUNK_LEN + 5]
        {
            let plaintext: Vec<u8> =
                (0..size).map(|i| u8::try_from(i * 31 % 251).unwrap()).collect();
            assert_eq!(
                decrypted(&encrypted(&plaintext), &data_key()).unwrap(),
                plaintext,
                "{size}"
            );
        }
    }

    #[test]
    fn the_format_does_not_change() {
        let mut file = Vec::new();
        encrypt_with(&data_key(), b"wrapped", &[7; 16], &mut &b"dawn"[..], &mut file, |_| {})
            .unwrap();
        let head = format!("{}01{}{}", hex::encode(MAGIC), "00000007", hex::encode("wrapped"));
        assert_eq!(hex::encode(file), format!("{head}{}{GOLDEN_CHUNK}", "07".repeat(16)));
    }

    #[test]
    fn header_can_be_rewrapped_repeatedly() {
        let chunk = hex::decode(GOLDEN_CHUNK).unwrap();
        let open = |head: &[u8]| {
            let header = StreamHeader::read(&mut &*head)?;
            let mut plaintext = Vec::new();
            decrypt(&header, &data_key(), &mut &chunk[..], &mut plaintext, |_| {})
                .map(|_| (header, plaintext))
        };
        let mut header = StreamHeader::new(b"wrapped", &[7; 16]).unwrap();
        for wrapped in [&b"longer than before"[..], b"short"] {
            let (mut head, plaintext);
            head = header.rewrapped(wrapped).unwrap();
            (header, plaintext) = open(&head).unwrap();
            assert_eq!((header.wrapped_key(), &plaintext[..]), (wrapped, &b"dawn"[..]));
            assert!(matches!(open(&head[..head.len() - 1]), Err(StreamError::Truncated)));
            *head.last_mut().unwrap() ^= 1;
            assert!(matches!(open(&head), Err(StreamError::AuthenticationFailed)));
        }
    }

    const GOLDEN_CHUNK: &str = "e24f955e84451e5f99a95b1a4ca398fda6a377f1";

    #[test]
    fn truncation_is_found_at_every_chunk_boundary_and_between() {
        let file = encrypted(&vec![5; 2 * CHUNK_LEN + 100]);
        let head = file.len() - (2 * CHUNK_LEN + 100 + 3 * TAG_LEN);
        let boundaries = [head, head + CHUNK_LEN + TAG_LEN, head + 2 * (CHUNK_LEN + TAG_LEN)];
        for cut in (0..head).chain(boundaries).chain([head + 7, file.len() - 1]) {
            assert!(decrypted(&file[..cut], &data_key()).is_err(), "cut to {cut}");
        }
    }

    #[test]
    fn reordered_repeated_and_appended_chunks_are_found() {
        let plaintext: Vec<u8> =
            (0..3 * CHUNK_LEN).map(|i| u8::try_from(i / CHUNK_LEN).unwrap()).collect();
        let file = encrypted(&plaintext);
        let head = file.len() - 3 * (CHUNK_LEN + TAG_LEN);
        let (head, chunks) = file.split_at(head);
        let chunks: Vec<&[u8]> = chunks.chunks(CHUNK_LEN + TAG_LEN).collect();
        let orders: [&[usize]; 5] = [&[1, 0, 2], &[0, 0, 2], &[0, 2], &[2], &[0, 1, 2, 2]];
        for order in orders {
            let body: Vec<&[u8]> = order.iter().map(|i| chunks[*i]).collect();
            let bad = [head, &body.concat()].concat();
            assert!(decrypted(&bad, &data_key()).is_err(), "{order:?}");
        }
        assert!(decrypted(&[&file[..], b"x"].concat(), &data_key()).is_err());
    }

    #[test]
    fn every_bit_of_a_small_file_counts_and_a_bad_chunk_is_never_written() {
        let file = encrypted(b"plaintext");
        for bit in 0..file.len() * 8 {
            let mut bad = file.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(decrypted(&bad, &data_key()).is_err(), "bit {bit}");
        }
        assert!(decrypted(&file, &SecretBytes::random(32).unwrap()).is_err());

        let mut bad = encrypted(&vec![5; CHUNK_LEN + 10]);
        *bad.last_mut().unwrap() ^= 1;
        let mut source = &bad[..];
        let header = StreamHeader::read(&mut source).unwrap();
        let mut written = Vec::new();
        assert!(decrypt(&header, &data_key(), &mut source, &mut written, |_| {}).is_err());
        assert_eq!(
            written.len(),
            CHUNK_LEN,
            "the first chunk is genuine, the second is not written"
        );
    }
}
