//! The audit leaf: one audit record, encoded as a format byte followed by postcard.
//!
//! The order of fields and variants is published, and all replicas must always write identical
//! bytes. Any change to the layout needs a new format byte.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::bundle;

const FORMAT: u8 = 1;

/// The role name for each bit of [`LeafOf::roles`], least significant bit first.
pub const ROLES: [&str; 5] = ["officer", "user", "auditor", "operator", "admin"];

/// If an audit leaf lists more keys than this, their names and revisions are omitted to save space.
pub const NAMED_KEYS_MAX: usize = 64;
/// The most entries of [`LeafOf::rests_on`] that an audit leaf keeps.
pub const DEPENDENCIES_MAX: usize = 32;

/// An audit record that owns its strings.
pub type Leaf = LeafOf<String>;
/// A key reference in an audit record that owns its strings.
pub type KeyUse = KeyUseOf<String>;

/// One audit record. Fields that do not apply are empty or 0. `T` is `String`, or `&str` to avoid
/// allocation on the hot path.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct LeafOf<T> {
    pub stamp: LeafHeader,
    pub reason: T,
    pub action: T,
    pub who: AuditActor,
    pub roles: u8,
    pub namespace: T,
    pub keys: Vec<KeyUseOf<T>>,
    /// Lookups that found nothing while the audited operation was authorized, such as that of a
    /// missing key. The caller's token and the keys that were found are in `who` and `keys`.
    pub rests_on: Vec<LeafDependency>,
    pub policies: Vec<T>,
    pub request_id: T,
    /// The node that received the request.
    pub edge: u64,
    pub source: Option<IpAddr>,
    pub aad: Option<Tag>,
    /// Milliseconds between the access decision and the commit time in [`LeafHeader::at`].
    pub age: u64,
    /// For a retry, the leaf index of the earlier successful attempt whose response was lost.
    pub again: Option<u64>,
    /// The leaf indexes of successful operations whose callers disconnected before receiving the
    /// result.
    pub lost: Vec<u64>,
    pub details: Vec<(T, T)>,
}

/// The header of an audit leaf, which can be decoded without the rest.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct LeafHeader {
    pub operation: [u8; 16],
    /// The request's attempt number, starting at 1. It is 0 for actions that the cluster initiated.
    pub attempt: u16,
    /// The replicated clock, in milliseconds since the Unix epoch. It never decreases.
    pub at: u64,
    /// The index of the Raft log entry that produced this leaf.
    pub index: u64,
    pub term: u64,
    pub outcome: Outcome,
}

/// How an audited request ended. `Released` means that a result was returned to the caller.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum Outcome {
    Released,
    Failed,
    Denied,
    Superseded,
    #[default]
    Done,
    Rejected,
    Replayed,
    Noted,
}

/// The principal that an audit record is attributed to.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum AuditActor {
    #[default]
    Cluster,
    Token([u8; 16]),
    /// Any other principal, in its text form, such as `user:<issuer>/<subject>`.
    Named(String),
}

/// A key version that an audited request used or referred to.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyUseOf<T> {
    /// The key's id, or `None` if the request named a key that does not exist.
    pub id: Option<[u8; 16]>,
    pub name: T,
    pub version: u32,
    pub items: u16,
    pub failed: u16,
    pub revision: u64,
    pub version_revision: u64,
}

/// A piece of state that an access decision depended on, as listed in an audit leaf.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct LeafDependency {
    pub what: String,
    pub id: String,
    pub revision: u64,
}

/// A keyed hash that the audit log stores instead of caller-supplied text that may be sensitive.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Tag {
    /// No hash is available, because the leader could not unwrap the audit log's HMAC key.
    Untagged,
    /// The version of the audit log's HMAC key, and the HMAC-SHA-256 truncated to 128 bits.
    Hmac(u32, [u8; 16]),
}

/// Why bytes could not be decoded as an audit leaf.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum LeafDecodeError {
    #[error("it has format {0}, this program reads format {FORMAT}")]
    Format(u8),
    #[error("its bytes do not parse")]
    Malformed,
}

/// The string type of an audit leaf's fields: `String` or `&str`.
pub trait LeafText<'a>: AsRef<str> + Default + Deserialize<'a> + From<&'a str> + Serialize {}
impl LeafText<'_> for String {}
impl<'a> LeafText<'a> for &'a str {}

impl<'a, T: LeafText<'a>> LeafOf<T> {
    /// Encodes the leaf in at most 65,535 bytes, the limit of a [bundle] entry. The largest API
    /// request fits. A larger leaf is replaced by an `oversized` leaf with the same header.
    pub fn into_bytes(self) -> Vec<u8> {
        self.push_to(&mut Vec::new()).to_vec()
    }

    /// Encodes the leaf, appends it to a [bundle], and returns the encoded bytes.
    pub fn push_to(mut self, bundle: &mut Vec<u8>) -> &[u8] {
        if self.keys.len() > NAMED_KEYS_MAX {
            for key in &mut self.keys {
                (key.name, key.revision, key.version_revision) = (T::default(), 0, 0);
            }
        }
        self.rests_on.truncate(DEPENDENCIES_MAX);
        let write = |bundle: &mut Vec<u8>| {
            bundle.push(FORMAT);
            postcard::to_extend(&self, bundle).expect("writing to memory does not fail");
        };
        let Some(start) = bundle::push_with(bundle, write) else {
            let header = self.stamp;
            let action = "oversized".into();
            let retry = self.again;
            return Self { stamp: header, action, again: retry, ..Self::default() }.push_to(bundle);
        };
        &bundle[start..]
    }

    /// Returns the encoded length of the part of an audit leaf that says who did what with which
    /// keys. That part consists of the fields from `reason` to `keys`, and directly follows the
    /// header.
    pub fn topic_length(&self) -> usize {
        let Self { reason, action, who, roles, namespace, keys, .. } = self;
        let topic = (reason, action, who, roles, namespace, keys);
        postcard::serialized_size(&topic).expect("counting does not fail")
    }

    /// Decodes an audit leaf. Trailing bytes are rejected.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, LeafDecodeError> {
        match postcard::take_from_bytes(body(bytes)?) {
            Ok((leaf, [])) => Ok(leaf),
            Ok(_) | Err(_) => Err(LeafDecodeError::Malformed),
        }
    }

    /// Returns the indexes of earlier audit leaves whose responses this leaf reports as possibly
    /// lost on the way to the client. Readers of the audit log see the outcome of those leaves as
    /// `unknown`.
    pub fn undelivered_leaves(&self) -> impl Iterator<Item = u64> + use<'_, T> {
        self.again.iter().chain(&self.lost).copied()
    }

    /// Returns the names of the keys that the request affected besides those in `keys`: the key of
    /// a grant or a policy, and a key that lost an alias or was replaced.
    pub fn keys_in_details(&self) -> impl Iterator<Item = &str> {
        self.details.iter().filter_map(|(name, value)| match name.as_ref() {
            "key" | "previous_key" | "public_key" | "replaces" => Some(value.as_ref()),
            "scope" => Some(value.as_ref().strip_prefix("key:")?.split_once('/')?.1),
            _ => None,
        })
    }

    /// Returns the value of the audit record's detail field with this name.
    pub fn detail(&self, name: &str) -> Option<&str> {
        self.details.iter().find(|(key, _)| key.as_ref() == name).map(|(_, value)| value.as_ref())
    }
}

impl LeafHeader {
    /// All retries of a request appear in the audit log within this many milliseconds of its first
    /// attempt, as measured with [`LeafHeader::capped_elapsed`].
    pub const RETRY_WINDOW_MS: u64 = 20_000;

    /// Decodes only the header of an encoded audit leaf.
    pub fn parse(leaf: &[u8]) -> Result<Self, LeafDecodeError> {
        Self::split(leaf).map(|(header, _)| header)
    }

    /// Decodes the header of a leaf and returns it with the remaining bytes.
    pub fn split(leaf: &[u8]) -> Result<(Self, &[u8]), LeafDecodeError> {
        postcard::take_from_bytes(body(leaf)?).map_err(|_| LeafDecodeError::Malformed)
    }

    /// Returns the milliseconds between two consecutive audit leaves, capped at one second. A
    /// search for a request's retries adds these up and stops at `RETRY_WINDOW_MS`; without the
    /// cap, a clock jump would stop it too early.
    pub fn capped_elapsed(before: u64, after: u64) -> u64 {
        after.saturating_sub(before).min(1_000)
    }
}

fn body(leaf: &[u8]) -> Result<&[u8], LeafDecodeError> {
    match leaf {
        [FORMAT, body @ ..] => Ok(body),
        [other, ..] => Err(LeafDecodeError::Format(*other)),
        [] => Err(LeafDecodeError::Malformed),
    }
}

impl Outcome {
    pub const NAMES: [&str; 8] =
        ["released", "failed", "denied", "superseded", "done", "rejected", "replayed", "noted"];

    pub fn as_str(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

impl fmt::Display for AuditActor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Token(id) => write!(f, "token:{}", hex::encode(id)),
            Self::Named(name) => f.write_str(name),
        }
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Untagged => f.write_str("untagged"),
            Self::Hmac(version, tag) => write!(f, "v{version}:{}", hex::encode(tag)),
        }
    }
}
