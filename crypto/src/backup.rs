//! Backup encryption in the age v1 format (C2SP), with X25519 recipients.
//!
//! Any age tool can decrypt the files, so backups do not depend on Strongroom. Encryption and
//! decryption stream in 64 KiB chunks. Anyone can encrypt to a recipient, so successful decryption
//! proves that a file is unmodified, but not who created it.
//!
//! Only this module uses the `age` crate. Passphrases, plugins, SSH keys and ASCII armour are
//! deliberately unsupported.

#![expect(deprecated, reason = "age prefers hybrid recipients, but operators have X25519 keys")]

use std::collections::HashSet;
use std::fmt;
use std::io::{self, BufReader, Read, Write};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use age::secrecy::ExposeSecret;
use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, Decryptor, EncryptError, Encryptor};
use age_core::format::{FileKey, Stanza};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model_types::ClusterId;
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

/// The number of plaintext bytes in one age chunk.
const CHUNK_LEN: u64 = 64 << 10;
const TAG_LEN: u64 = 16;
const BUFFER_LEN: usize = 256 << 10;
const LABEL_STANZA: &str = "strongroom-cluster";
/// The label is the second line of a file, and ends within this many bytes.
const LABEL_END_MAX: u64 = 128;

/// An X25519 public key that a backup is encrypted to.
#[derive(Clone, PartialEq, Eq)]
pub struct Recipient(age::x25519::Recipient);

/// Why a backup recipient is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecipientError {
    /// A private key was given. The error message must not echo it.
    #[error("a recipient must be a public key, but this is a private key")]
    Private,
    #[error(
        "a recipient must be `age1` and 58 characters, or a raw X25519 key of 32 bytes in base64"
    )]
    Malformed,
    #[error("its checksum does not match: a character is wrong or missing")]
    Checksum,
    #[error("this public key is weak: anyone could decrypt the backup")]
    Weak,
}

impl FromStr for Recipient {
    type Err = RecipientError;

    fn from_str(text: &str) -> Result<Self, RecipientError> {
        let lower = Zeroizing::new(text.to_ascii_lowercase());
        if lower.starts_with("age-secret-key-") {
            return Err(RecipientError::Private);
        }
        let raw: [u8; 32] = if lower.starts_with("age1") {
            let (hrp, raw) = bech32::decode(text).map_err(|_| RecipientError::Checksum)?;
            if !hrp.as_str().eq_ignore_ascii_case("age") {
                return Err(RecipientError::Malformed);
            }
            raw.try_into().map_err(|_| RecipientError::Malformed)?
        } else {
            let raw = STANDARD.decode(text).map_err(|_| RecipientError::Malformed)?;
            raw.try_into().map_err(|_| RecipientError::Malformed)?
        };
        // Reject small-order points, for which every key exchange yields the same known secret.
        let probe = StaticSecret::from([0x5a; 32]).diffie_hellman(&PublicKey::from(raw));
        if !probe.was_contributory() {
            return Err(RecipientError::Weak);
        }
        let hrp = bech32::Hrp::parse("age").expect("`age` is a valid Bech32 prefix");
        let text = bech32::encode::<bech32::Bech32>(hrp, &raw).expect("32 bytes fit in Bech32");
        text.parse().map(Self).map_err(|_| RecipientError::Malformed)
    }
}

/// Formats the recipient as `age1...`.
impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The private keys from an age identity file, which decrypt backups.
pub struct Identities(Vec<age::x25519::Identity>);

/// Why an age identity file is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("there is no identity in it: a line `AGE-SECRET-KEY-1...` is expected")]
    None,
    #[error("line {0} is neither an identity (`AGE-SECRET-KEY-1...`) nor a comment (`#`)")]
    Line(usize),
    #[error("it is encrypted: decrypt it with `age --decrypt -o PLAIN FILE`")]
    Encrypted,
}

impl Identities {
    /// Generates a random X25519 private key (an age identity) for decrypting backups.
    pub fn generate() -> Self {
        Self(vec![age::x25519::Identity::generate()])
    }

    /// Parses an age identity file.
    pub fn parse(file: &str) -> Result<Self, IdentityError> {
        if ["age-encryption.org/", "-----BEGIN AGE"].iter().any(|start| file.starts_with(start)) {
            return Err(IdentityError::Encrypted);
        }
        let mut identities = Vec::new();
        for (number, line) in (1..).zip(file.lines()) {
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                // Bech32 allows either case, but `age` accepts an identity only in upper case.
                let line = Zeroizing::new(line.to_ascii_uppercase());
                let identity = line.parse().map_err(|_| IdentityError::Line(number))?;
                identities.push(identity);
            }
        }
        if identities.is_empty() { Err(IdentityError::None) } else { Ok(Self(identities)) }
    }

    /// Formats the keys as an age identity file.
    pub fn to_file(&self) -> Zeroizing<String> {
        let mut file = Zeroizing::new(String::with_capacity(256 * self.0.len()));
        for identity in &self.0 {
            file.push_str("# public key: ");
            file.push_str(&identity.to_public().to_string());
            file.push('\n');
            file.push_str(identity.to_string().expose_secret());
            file.push('\n');
        }
        file
    }

    /// Returns the public keys of these identities.
    pub fn recipients(&self) -> Vec<Recipient> {
        self.0.iter().map(|identity| Recipient(identity.to_public())).collect()
    }
}

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Identities").field(&self.recipients()).finish()
    }
}

/// A writer that encrypts its input. The output cannot be decrypted unless [`EncryptingWriter::finish`]
/// is called.
pub struct EncryptingWriter<W: Write> {
    stream: StreamWriter<CountingWriter<W>>,
    header_len: u64,
}

impl<W: Write> EncryptingWriter<W> {
    /// Starts a file that any one of `recipients` can decrypt. At least one recipient is required.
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
        let label = cluster.map(ClusterLabel).filter(|_| !recipients.is_empty());
        let label = label.iter().map(|label| label as &dyn age::Recipient);
        let written = Arc::new(AtomicU64::new(0));
        let each = recipients.iter().map(|recipient| &recipient.0 as &dyn age::Recipient);
        let encryptor = Encryptor::with_recipients(label.chain(each))
            .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "there is no recipient"))?;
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
struct ClusterLabel(ClusterId);

impl age::Recipient for ClusterLabel {
    fn wrap_file_key(&self, _: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let args = vec![self.0.to_string()];
        Ok((vec![Stanza { tag: LABEL_STANZA.into(), args, body: Vec::new() }], HashSet::new()))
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
    #[error("it is not an encrypted backup (age v1), or its header is damaged")]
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
pub struct DecryptingReader<R: Read>(StreamReader<BufReader<R>>);

impl<R: Read> DecryptingReader<R> {
    /// Reads the backup's age header and decrypts it with one of `identities`.
    pub fn start(identities: &Identities, source: R) -> Result<Self, OpenError> {
        let decryptor = Decryptor::new_buffered(BufReader::with_capacity(BUFFER_LEN, source));
        let each = identities.0.iter().map(|identity| identity as &dyn age::Identity);
        let opened = decryptor.and_then(|decryptor| decryptor.decrypt(each));
        opened.map(Self).map_err(OpenError::from)
    }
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
    }

    #[test]
    fn modified_truncated_or_extended_file_is_rejected() {
        let ours = Identities::generate();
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
    fn recipients_are_read_in_both_forms_or_refused_with_a_reason() {
        // The public key from the first example in the age documentation.
        let text = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
        let recipient: Recipient = text.parse().unwrap();
        assert_eq!(recipient.to_string(), text);
        let (_, raw) = bech32::decode(text).unwrap();
        assert_eq!(STANDARD.encode(&raw).parse::<Recipient>().unwrap(), recipient);
        assert_eq!(text.to_uppercase().parse::<Recipient>().unwrap(), recipient);

        let mut typo = text.to_owned();
        typo.replace_range(20..21, "q");
        assert_eq!(typo.parse::<Recipient>(), Err(RecipientError::Checksum));
        for wrong in ["", "age", "YWdl", "ssh-ed25519 AAAA", "AAAA"] {
            assert_eq!(wrong.parse::<Recipient>(), Err(RecipientError::Malformed), "{wrong}");
        }
        let private = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";
        assert_eq!(private.parse::<Recipient>(), Err(RecipientError::Private));
        for weak in [[0; 32], {
            let mut one = [0; 32];
            one[0] = 1;
            one
        }] {
            assert_eq!(STANDARD.encode(weak).parse::<Recipient>(), Err(RecipientError::Weak));
        }
    }

    #[test]
    fn identities_parse_without_leaking_secrets() {
        let ours = Identities::generate();
        let file = ours.to_file();
        let again = Identities::parse(&format!("# created: today\r\n\n{}", *file)).unwrap();
        assert_eq!(again.recipients(), ours.recipients());
        let lower_case = Identities::parse(&file.to_lowercase()).unwrap();
        assert_eq!(lower_case.recipients(), ours.recipients());
        assert!(!format!("{ours:?}").contains("SECRET"));
        let wrong = |file: &str| Identities::parse(file).unwrap_err();
        assert_eq!(wrong("# nothing\n"), IdentityError::None);
        let bad = format!("{}AGE-SECRET-KEY-1OOPS\n", *file);
        assert_eq!(wrong(&bad), IdentityError::Line(3));
        assert!(!wrong(&bad).to_string().contains("OOPS"));
        assert_eq!(wrong("-----BEGIN AGE ENCRYPTED FILE-----"), IdentityError::Encrypted);
    }
}
