//! Backup encryption in the age v1 format (C2SP).
//!
//! The age tool can decrypt the files, so backups do not depend on Strongroom. Encryption and
//! decryption stream in 64 KiB chunks. Anyone can encrypt to a recipient, so successful decryption
//! proves that a file is unmodified, but not who created it.
//!
//! Only this module uses the `age` crate. Passphrases, plugins, SSH keys and ASCII armour are
//! deliberately unsupported.

mod keys;

use std::collections::HashSet;
use std::fmt;
use std::io::{self, BufRead, BufReader, Chain, Cursor, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, Decryptor, EncryptError, Encryptor};
use age_core::format::{FileKey, Stanza};
use model_types::ClusterId;

pub use self::keys::{
    Identities, IdentityError, Recipient, RecipientError, RecipientListError, check_recipients,
};

/// The number of plaintext bytes in one age chunk.
const CHUNK_LEN: u64 = 64 << 10;
const TAG_LEN: u64 = 16;
const BUFFER_LEN: usize = 256 << 10;
const LABEL_STANZA: &str = "strongroom-cluster";
/// The label is the second line of a file, and ends within this many bytes.
const LABEL_END_MAX: u64 = 128;
/// The label by which age keeps hybrid and classic recipients out of one file.
const HYBRID_AGE_LABEL: &str = "postquantum";
/// Has room for the most hybrid recipients that a backup can have, at 1,557 bytes each.
const HEADER_BYTES_MAX: u64 = 128 << 10;
/// Nodes of release 0.5 accept any number of recipients, so this is more than a node writes.
const HEADER_RECIPIENTS_MAX: usize = 256;
/// Two lines for each recipient, and some for the version, the label, age's filler and the MAC.
const HEADER_LINES_MAX: usize = 2 * HEADER_RECIPIENTS_MAX + 8;

/// A writer that encrypts its input. The output cannot be decrypted unless [`EncryptingWriter::finish`]
/// is called.
pub struct EncryptingWriter<W: Write> {
    stream: StreamWriter<CountingWriter<W>>,
    header_len: u64,
}

impl<W: Write> EncryptingWriter<W> {
    /// Starts a file that any one of `recipients` can decrypt. They must pass [`check_recipients`].
    pub fn start(recipients: &[Recipient], target: W) -> io::Result<Self> {
        Self::start_labelled(recipients, None, target)
    }

    /// Like [`Self::start`], but names `cluster` in the unencrypted header, for [`cluster_label`].
    pub fn start_labelled(
        recipients: &[Recipient],
        cluster: Option<ClusterId>,
        target: W,
    ) -> io::Result<Self> {
        // age counts the label as a recipient, and would write a file that no key decrypts.
        let label = cluster.zip(recipients.first());
        let label =
            label.map(|(cluster, first)| ClusterLabel { cluster, is_hybrid: first.is_hybrid() });
        let label = label.iter().map(|label| label as &dyn age::Recipient);
        let written = Arc::new(AtomicU64::new(0));
        let encryptor =
            Encryptor::with_recipients(label.chain(recipients.iter().map(Recipient::as_age)))
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.to_string()))?;
        let stream =
            encryptor.wrap_output(CountingWriter { target, written: Arc::clone(&written) })?;
        Ok(Self { stream, header_len: written.load(Ordering::Relaxed) })
    }

    /// Returns the size of the encrypted file for a plaintext of `bytes` bytes.
    pub fn length(&self, bytes: u64) -> u64 {
        self.header_len + bytes + bytes.div_ceil(CHUNK_LEN).max(1) * TAG_LEN
    }

    /// Writes the final encrypted chunk and returns the underlying writer.
    pub fn finish(self) -> io::Result<W> {
        self.stream.finish().map(|counted| counted.target)
    }
}

impl<W: Write> Write for EncryptingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

impl<W: Write> fmt::Debug for EncryptingWriter<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encrypting").finish_non_exhaustive()
    }
}

/// A stanza of the age header that wraps no key. The format requires readers to skip stanzas of
/// unknown types.
struct ClusterLabel {
    cluster: ClusterId,
    /// age requires this stanza to claim the same kind as the recipients beside it.
    is_hybrid: bool,
}

impl age::Recipient for ClusterLabel {
    fn wrap_file_key(&self, _: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let args = vec![self.cluster.to_string()];
        let labels = self.is_hybrid.then(|| HYBRID_AGE_LABEL.to_owned()).into_iter().collect();
        Ok((vec![Stanza { tag: LABEL_STANZA.into(), args, body: Vec::new() }], labels))
    }
}

/// Returns the cluster that a file's header names, which a node can read without a private key.
/// Downloads and the backups of releases before 0.5 name none.
pub fn cluster_label(source: &mut dyn Read) -> io::Result<Option<ClusterId>> {
    let mut start = Vec::new();
    source.take(LABEL_END_MAX).read_to_end(&mut start)?;
    let start = String::from_utf8_lossy(&start);
    let stanza = start.lines().nth(1).and_then(|line| line.strip_prefix("-> "));
    Ok(stanza.and_then(|stanza| ClusterId::parse(stanza.strip_prefix(LABEL_STANZA)?.trim())))
}

/// Counts the bytes written. The counter is shared, because the age stream owns this writer until
/// it finishes.
struct CountingWriter<W> {
    target: W,
    written: Arc<AtomicU64>,
}

impl<W: Write> Write for CountingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.target.write(bytes)?;
        self.written.fetch_add(written as u64, Ordering::Relaxed);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.target.flush()
    }
}

/// Why a backup's header cannot be decrypted.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "it is not an encrypted backup (age v1), or its header is damaged or exceeds \
         {HEADER_RECIPIENTS_MAX} recipients or {HEADER_BYTES_MAX} bytes"
    )]
    NotABackup,
    #[error("it is for other recipients: none of these identities opens it")]
    OtherRecipients,
    #[error("it cannot be read: {0}")]
    Io(#[from] io::Error),
}

impl From<DecryptError> for OpenError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other errors mean an invalid header")]
    fn from(error: DecryptError) -> Self {
        match error {
            DecryptError::NoMatchingKeys => Self::OtherRecipients,
            DecryptError::Io(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                Self::Io(error)
            }
            _ => Self::NotABackup,
        }
    }
}

/// A reader that decrypts a backup and yields only authenticated data. Truncation is detected only
/// by reading to the end.
pub struct DecryptingReader<R: Read>(StreamReader<Chain<Cursor<Vec<u8>>, BufReader<R>>>);

impl<R: Read> DecryptingReader<R> {
    /// Reads the backup's age header and decrypts it with one of `identities`.
    pub fn start(identities: &Identities, source: R) -> Result<Self, OpenError> {
        let mut source = BufReader::with_capacity(BUFFER_LEN, source);
        let header = read_header(&mut source)?;
        let decryptor = Decryptor::new_buffered(Cursor::new(header).chain(source))?;
        Ok(Self(decryptor.decrypt(identities.as_age())?))
    }
}

/// Reads up to the line with the header's MAC. age itself would buffer a header of any size, and
/// parse all of it again for each line.
fn read_header(source: &mut dyn BufRead) -> Result<Vec<u8>, OpenError> {
    let mut source = source.take(HEADER_BYTES_MAX);
    let mut header = Vec::new();
    for _ in 0..HEADER_LINES_MAX {
        let start = header.len();
        source.read_until(b'\n', &mut header).map_err(DecryptError::Io)?;
        match &header[start..] {
            [b'-', b'-', b'-', .., b'\n'] => return Ok(header),
            [.., b'\n'] => {}
            _ => break,
        }
    }
    Err(OpenError::NotABackup)
}

impl<R: Read> Read for DecryptingReader<R> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other I/O errors pass through unchanged")]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let damaged = |reason: &str| io::Error::new(io::ErrorKind::InvalidData, reason);
        self.0.read(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => {
                damaged("it was modified or truncated after it was encrypted")
            }
            io::ErrorKind::UnexpectedEof => damaged("it was cut off"),
            _ => error,
        })
    }
}

impl<R: Read> fmt::Debug for DecryptingReader<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decrypting").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use model_types::limits::BACKUP_RECIPIENTS_MAX;

    use super::*;

    fn encrypted(to: &[Recipient], plaintext: &[u8]) -> Vec<u8> {
        let mut encrypting = EncryptingWriter::start(to, Vec::new()).unwrap();
        let length = encrypting.length(plaintext.len() as u64);
        encrypting.write_all(plaintext).unwrap();
        let file = encrypting.finish().unwrap();
        assert_eq!(file.len() as u64, length, "the predicted length must be exact");
        file
    }

    fn opened(identities: &Identities, file: &[u8]) -> Result<Vec<u8>, String> {
        let mut plaintext = Vec::new();
        let mut decrypting =
            DecryptingReader::start(identities, file).map_err(|error| error.to_string())?;
        decrypting.read_to_end(&mut plaintext).map_err(|error| error.to_string())?;
        Ok(plaintext)
    }

    #[test]
    fn only_recipients_can_decrypt() {
        let ours = Identities::generate();
        let theirs = Identities::generate();
        let to = [ours.recipients(), theirs.recipients()].concat();
        for length in [0, 1, 65_535, 65_536, 65_537, 200_000] {
            let plaintext = vec![7; length];
            let file = encrypted(&to, &plaintext);
            assert_eq!(opened(&ours, &file).unwrap(), plaintext);
            assert_eq!(opened(&theirs, &file).unwrap(), plaintext);
            let error = opened(&Identities::generate(), &file).unwrap_err();
            assert!(error.contains("other recipients"), "{error}");
        }
        assert!(EncryptingWriter::start(&[], Vec::new()).is_err());
        let mixed = [to, Identities::generate_classic().recipients()].concat();
        assert!(EncryptingWriter::start(&mixed, Vec::new()).is_err());
    }

    #[test]
    fn modified_truncated_or_extended_file_is_rejected() {
        let ours = Identities::generate_classic();
        // With 65,536 bytes the last chunk is full, so only its final-chunk flag marks the end of
        // the file.
        for length in [100, 65_536] {
            let file = encrypted(&ours.recipients(), &vec![7; length]);
            let step = if length > 1000 { 97 } else { 1 };
            for at in (0..file.len()).step_by(step).chain(file.len() - 40..file.len()) {
                let mut bad = file.clone();
                bad[at] ^= 1 << (at % 8);
                assert!(opened(&ours, &bad).is_err(), "byte {at} of {length}");
                assert!(opened(&ours, &file[..at]).is_err(), "cut at {at} of {length}");
            }
            assert!(opened(&ours, &[file.as_slice(), b"x"].concat()).is_err());
            assert!(opened(&ours, &[file.as_slice(), &vec![0; 80_000]].concat()).is_err());
        }
        assert!(opened(&ours, b"").is_err());
        assert!(opened(&ours, b"nonsense").is_err());
    }

    #[test]
    fn a_labelled_file_names_its_cluster_for_both_kinds_of_key() {
        let cluster = Some(ClusterId([7; 16]));
        for ours in [Identities::generate(), Identities::generate_classic()] {
            let writer = EncryptingWriter::start_labelled(&ours.recipients(), cluster, Vec::new());
            let file = writer.unwrap().finish().unwrap();
            assert_eq!(cluster_label(&mut &file[..]).unwrap(), cluster);
            assert_eq!(opened(&ours, &file).unwrap(), b"");
        }
    }

    #[test]
    fn a_header_is_read_only_up_to_its_limits() {
        let stanzas = format!("-> X25519 {0}\n{0}\n", "A".repeat(43)).repeat(2_000);
        let many = format!("age-encryption.org/v1\n{stanzas}");
        let ours = Identities::generate_classic();
        for (start, filler) in
            [("", 0), ("", b'\n'), ("age-encryption.org/v1\n-> ", b'a'), (&*many, 0)]
        {
            let mut endless = start.as_bytes().chain(io::repeat(filler)).take(u64::MAX);
            let error = DecryptingReader::start(&ours, &mut endless).unwrap_err();
            assert!(matches!(error, OpenError::NotABackup), "{error}");
            assert!(u64::MAX - endless.limit() <= HEADER_BYTES_MAX + BUFFER_LEN as u64);
        }
    }

    #[test]
    fn the_largest_headers_are_read() {
        let hybrid = (Identities::generate(), BACKUP_RECIPIENTS_MAX);
        for (ours, count) in [hybrid, (Identities::generate_classic(), HEADER_RECIPIENTS_MAX)] {
            let to = vec![ours.recipients().remove(0); count];
            let writer =
                EncryptingWriter::start_labelled(&to, Some(ClusterId([7; 16])), Vec::new());
            assert_eq!(opened(&ours, &writer.unwrap().finish().unwrap()).unwrap(), b"");
        }
    }
}
