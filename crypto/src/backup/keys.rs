//! The age keys of backups: public recipients and private identities.
//!
//! A *hybrid* key combines ML-KEM-768 and X25519, and resists a quantum computer. A *classic* key is
//! X25519 alone.

#![expect(deprecated, reason = "age prefers hybrid keys, but operators also have X25519 keys")]

use std::fmt;
use std::str::FromStr;

use age::secrecy::ExposeSecret;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model_types::limits::BACKUP_RECIPIENTS_MAX;
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

/// The start of every hybrid recipient, and of no classic one.
const HYBRID_PREFIX: &str = "age1pq1";
const HYBRID_RECIPIENT_LEN: usize = 1959;
/// How many characters from each end of a hybrid recipient its short form has.
const SHORT_END_LEN: usize = 24;
/// Has room for one key in an identity file, with its public key.
const FILE_ENTRY_LEN: usize = HYBRID_RECIPIENT_LEN + 128;

/// A public key that a backup is encrypted to.
#[derive(Clone, PartialEq, Eq)]
pub struct Recipient(RecipientKind);

#[derive(Clone, PartialEq, Eq)]
enum RecipientKind {
    Hybrid(Box<age::pq::Recipient>),
    Classic(age::x25519::Recipient),
}

/// Why a backup recipient is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecipientError {
    /// A private key was given. The error message must not echo it.
    #[error("a recipient must be a public key, but this is a private key")]
    Private,
    #[error(
        "a recipient must be `age1pq1...` (hybrid), `age1` and 58 characters (X25519), or a raw \
         X25519 key of 32 bytes in base64"
    )]
    Malformed,
    #[error(
        "a hybrid recipient must have {HYBRID_RECIPIENT_LEN} characters, but this has {0}: copy the \
         whole public key, as one line"
    )]
    HybridLength(usize),
    #[error("its checksum does not match: a character is wrong or missing")]
    Checksum,
    #[error("this public key is weak: anyone could decrypt the backup")]
    Weak,
}

/// Why a backup cannot be encrypted to a list of valid recipients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecipientListError {
    #[error("expected 1 to {BACKUP_RECIPIENTS_MAX}, got {0}")]
    Count(usize),
    #[error(
        "hybrid post-quantum keys (`age1pq1...`) must not be mixed with classic X25519 keys, because a \
         quantum computer could open the backup through those: keep only one kind"
    )]
    Mixed,
}

/// Checks that one file can be encrypted to all of `recipients`.
pub fn check_recipients(recipients: &[Recipient]) -> Result<(), RecipientListError> {
    if !(1..=BACKUP_RECIPIENTS_MAX).contains(&recipients.len()) {
        Err(RecipientListError::Count(recipients.len()))
    } else if recipients.iter().any(|other| other.is_hybrid() != recipients[0].is_hybrid()) {
        Err(RecipientListError::Mixed)
    } else {
        Ok(())
    }
}

impl Recipient {
    pub fn is_hybrid(&self) -> bool {
        matches!(self.0, RecipientKind::Hybrid(_))
    }

    /// Returns a form that fits on a line: a whole classic key, or both ends of a hybrid one.
    pub fn short(&self) -> String {
        let text = self.to_string();
        if self.is_hybrid() {
            format!("{}...{}", &text[..SHORT_END_LEN], &text[text.len() - SHORT_END_LEN..])
        } else {
            text
        }
    }

    pub(super) fn as_age(&self) -> &dyn age::Recipient {
        match &self.0 {
            RecipientKind::Hybrid(key) => &**key,
            RecipientKind::Classic(key) => key,
        }
    }
}

impl FromStr for Recipient {
    type Err = RecipientError;

    fn from_str(text: &str) -> Result<Self, RecipientError> {
        let lower = Zeroizing::new(text.to_ascii_lowercase());
        if lower.starts_with("age-secret-key-") {
            return Err(RecipientError::Private);
        }
        if lower.starts_with(HYBRID_PREFIX) {
            if text.len() != HYBRID_RECIPIENT_LEN {
                return Err(RecipientError::HybridLength(text.chars().count()));
            }
            // age also rejects weak keys, which no typing error produces.
            let key = lower.parse().map_err(|_| RecipientError::Checksum)?;
            return Ok(Self(RecipientKind::Hybrid(Box::new(key))));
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
        text.parse().map(RecipientKind::Classic).map(Self).map_err(|_| RecipientError::Malformed)
    }
}

/// Formats the whole recipient, as `age1pq1...` or `age1...`.
impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            RecipientKind::Hybrid(key) => key.fmt(f),
            RecipientKind::Classic(key) => key.fmt(f),
        }
    }
}

impl fmt::Debug for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

/// The private keys from age identity files, which decrypt backups. They may be of both kinds.
#[derive(Default)]
pub struct Identities(Vec<Identity>);

#[derive(Clone)]
enum Identity {
    Hybrid(Box<age::pq::Identity>),
    Classic(age::x25519::Identity),
}

/// Why an age identity file is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error(
        "there is no identity in it: a line with a private key, `AGE-SECRET-KEY-...`, is expected"
    )]
    None,
    #[error("line {0} is neither an identity (`AGE-SECRET-KEY-...`) nor a comment (`#`)")]
    Line(usize),
    #[error("it is encrypted: decrypt it with `age --decrypt -o PLAIN FILE`")]
    Encrypted,
}

impl Identities {
    /// Generates a random hybrid key.
    pub fn generate() -> Self {
        Self(vec![Identity::Hybrid(Box::new(age::pq::Identity::generate()))])
    }

    /// Generates a random classic key.
    pub fn generate_classic() -> Self {
        Self(vec![Identity::Classic(age::x25519::Identity::generate())])
    }

    /// Parses an age identity file, or several that were joined.
    pub fn parse(file: &str) -> Result<Self, IdentityError> {
        if ["age-encryption.org/", "-----BEGIN AGE"].iter().any(|start| file.starts_with(start)) {
            return Err(IdentityError::Encrypted);
        }
        let mut identities = Vec::new();
        for (number, line) in (1..).zip(file.lines().flat_map(|line| line.split('\r'))) {
            let entry = line.split('#').next().unwrap_or_default();
            let entry = entry.trim_matches(|end: char| end.is_whitespace() || end == '\u{feff}');
            if !is_public_or_empty(entry) {
                identities.push(Identity::parse(entry).ok_or(IdentityError::Line(number))?);
            }
        }
        if identities.is_empty() { Err(IdentityError::None) } else { Ok(Self(identities)) }
    }

    /// Adds the keys of another file.
    pub fn append(&mut self, other: &Self) {
        self.0.extend_from_slice(&other.0);
    }

    /// Returns the keys whose public keys are wanted.
    #[must_use]
    pub fn select(&self, is_wanted: &dyn Fn(&Recipient) -> bool) -> Self {
        Self(self.0.iter().filter(|key| is_wanted(&key.to_public())).cloned().collect())
    }

    /// Formats the keys as an age identity file.
    pub fn to_file(&self) -> Zeroizing<String> {
        let mut file = Zeroizing::new(String::with_capacity(FILE_ENTRY_LEN * self.0.len()));
        for identity in &self.0 {
            let secret = match identity {
                Identity::Hybrid(key) => key.to_string(),
                Identity::Classic(key) => key.to_string(),
            };
            file.push_str("# public key: ");
            file.push_str(&identity.to_public().to_string());
            file.push('\n');
            file.push_str(secret.expose_secret());
            file.push('\n');
        }
        file
    }

    /// Returns the public keys of these identities.
    pub fn recipients(&self) -> Vec<Recipient> {
        self.0.iter().map(Identity::to_public).collect()
    }

    pub(super) fn as_age(&self) -> impl Iterator<Item = &dyn age::Identity> {
        self.0.iter().map(|identity| match identity {
            Identity::Hybrid(key) => &**key as &dyn age::Identity,
            Identity::Classic(key) => key,
        })
    }
}

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Identities").field(&self.recipients()).finish()
    }
}

impl Identity {
    fn parse(text: &str) -> Option<Self> {
        // Bech32 allows either case, but `age` accepts an identity only in upper case.
        let text = Zeroizing::new(text.to_ascii_uppercase());
        let hybrid = text.parse().map(|key| Self::Hybrid(Box::new(key)));
        hybrid.or_else(|_| text.parse().map(Self::Classic)).ok()
    }

    fn to_public(&self) -> Recipient {
        Recipient(match self {
            Self::Hybrid(key) => RecipientKind::Hybrid(Box::new(key.to_public())),
            Self::Classic(key) => RecipientKind::Classic(key.to_public()),
        })
    }
}

/// Whether a line has at most a public key, or a piece of one that an editor has wrapped.
fn is_public_or_empty(line: &str) -> bool {
    const BECH32_ALPHABET: &str = "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
    let key = line.strip_prefix("Public key: ").unwrap_or(line);
    let data = key.strip_prefix(HYBRID_PREFIX).or(key.strip_prefix("age1")).unwrap_or(key);
    data.chars().all(|character| BECH32_ALPHABET.contains(character))
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn a_hybrid_recipient_is_read_whole_and_never_mixed() {
        let hybrid = Identities::generate().recipients().remove(0);
        let text = hybrid.to_string();
        assert_eq!(text.to_uppercase().parse(), Ok(hybrid.clone()));
        let short = hybrid.short();
        let (start, end) = short.split_once("...").unwrap();
        assert!(text.starts_with(start) && text.ends_with(end) && short.len() < 62, "{short}");
        assert_eq!(short.parse::<Recipient>(), Err(RecipientError::HybridLength(short.len())));
        assert_eq!(text.replace('x', "y").parse::<Recipient>(), Err(RecipientError::Checksum));

        let classic = Identities::generate_classic().recipients().remove(0);
        assert_eq!(check_recipients(&[hybrid.clone(), hybrid.clone()]), Ok(()));
        assert_eq!(check_recipients(&[classic, hybrid]), Err(RecipientListError::Mixed));
    }

    #[test]
    fn keys_of_both_kinds_are_read_as_people_join_them() {
        let mut both = Identities::generate_classic();
        let old = both.to_file().to_string();
        both.append(&Identities::generate());
        let new = both.select(&Recipient::is_hybrid).to_file().to_string();
        let public = &both.recipients()[1];
        for file in [
            format!("{}{new}", old.trim_end()),
            format!("{} # until May\n\u{feff}{new}", old.trim_end()),
            format!("{old}{new}").replace('\n', "\r"),
            format!("{old}Public key: {public}\n{new}{public}"),
            format!("{old}{}\r\n{}\r\n{}", &new[..80], &new[80..160], &new[160..]),
        ] {
            assert_eq!(Identities::parse(&file).unwrap().recipients(), both.recipients());
        }
        assert_eq!(Identities::parse(&public.to_string()).unwrap_err(), IdentityError::None);
    }
}
