//! One record of the audit log: a format byte, then postcard.
//!
//! The order of fields and of variants is published, and replicas must write equal bytes for ever. Another
//! layout is another format byte.

use std::fmt;
use std::net::IpAddr;

use postcard::ser_flavors::Size;
use serde::{Deserialize, Serialize};

use crate::bundle;

const FORMAT: u8 = 1;

/// The bits of [`LeafOf::roles`], from the lowest.
pub const ROLES: [&str; 5] = ["officer", "user", "auditor", "operator", "admin"];

/// A leaf with more keys names them by id alone.
const NAMED_MAX: usize = 64;

pub type Leaf = LeafOf<String>;
pub type KeyUse = KeyUseOf<String>;

/// Texts that do not apply are empty, numbers 0. They are borrowed where every use of a key passes.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct LeafOf<T> {
    pub stamp: Stamp,
    pub reason: T,
    pub action: T,
    pub who: Who,
    pub roles: u8,
    pub namespace: T,
    pub keys: Vec<KeyUseOf<T>>,
    /// What the decision rested on besides the token in `who` and the revisions in `keys`.
    pub rests_on: Vec<Anchor>,
    pub policies: Vec<T>,
    pub request_id: T,
    /// The node that received the request.
    pub edge: u64,
    pub source: Option<IpAddr>,
    pub aad: Option<Tag>,
    /// Milliseconds from the decision to [`Stamp::at`].
    pub age: u64,
    /// The `released` leaf of an earlier attempt of the same operation, whose answer was lost.
    pub again: Option<u64>,
    /// `released` leaves whose callers were gone.
    pub lost: Vec<u64>,
    pub details: Vec<(T, T)>,
}

/// The beginning of a leaf, which can be read without the rest.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Stamp {
    pub operation: [u8; 16],
    /// From 1; 0 where the cluster acted by itself.
    pub attempt: u16,
    /// The time of the Raft log, in milliseconds since the Unix epoch. It never goes back.
    pub at: u64,
    /// The entry of the Raft log that made the leaf.
    pub index: u64,
    pub term: u64,
    pub outcome: Outcome,
}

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

#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub enum Who {
    #[default]
    Cluster,
    Token([u8; 16]),
    /// Any other principal, as its text.
    Named(String),
}

#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyUseOf<T> {
    /// `None` where no key has the name.
    pub id: Option<[u8; 16]>,
    pub name: T,
    pub version: u32,
    pub items: u16,
    pub failed: u16,
    pub revision: u64,
    pub version_revision: u64,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Anchor {
    pub what: String,
    pub id: String,
    pub revision: u64,
}

/// Stands for a caller's text that may be sensitive.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Tag {
    /// The leader could not open the key for tags.
    Untagged,
    /// HMAC-SHA-256/128 under this version of that key.
    Hmac(u32, [u8; 16]),
}

#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum NoLeaf {
    #[error("it has format {0}, this program reads format {FORMAT}")]
    Format(u8),
    #[error("its bytes do not parse")]
    Malformed,
}

/// A `String` or a `&str`.
pub trait Text<'a>: AsRef<str> + Default + Deserialize<'a> + From<&'a str> + Serialize {}
impl Text<'_> for String {}
impl<'a> Text<'a> for &'a str {}

impl<'a, T: Text<'a>> LeafOf<T> {
    /// No more than a [bundle] takes: 65,535. The largest request of the API fits; of anything larger the
    /// stamp is kept.
    pub fn into_bytes(self) -> Vec<u8> {
        self.push_to(&mut Vec::new()).to_vec()
    }

    /// Adds those bytes to a [bundle], and returns them.
    pub fn push_to(mut self, bundle: &mut Vec<u8>) -> &[u8] {
        if self.keys.len() > NAMED_MAX {
            for key in &mut self.keys {
                (key.name, key.revision, key.version_revision) = (T::default(), 0, 0);
            }
        }
        self.rests_on.truncate(NAMED_MAX / 2);
        let write = |bundle: &mut Vec<u8>| {
            bundle.push(FORMAT);
            *bundle = postcard::to_extend(&self, std::mem::take(bundle))
                .expect("writing to memory does not fail");
        };
        let Some(start) = bundle::push_with(bundle, write) else {
            let (stamp, action, again) = (self.stamp, "oversized".into(), self.again);
            return Self { stamp, action, again, ..Self::default() }.push_to(bundle);
        };
        &bundle[start..]
    }

    /// So many of the bytes behind the stamp say who did what with which keys.
    pub fn topic_length(&self) -> usize {
        let Self { reason, action, who, roles, namespace, keys, .. } = self;
        let topic = (reason, action, who, roles, namespace, keys);
        postcard::serialize_with_flavor(&topic, Size::default()).expect("counting does not fail")
    }

    pub fn parse(bytes: &'a [u8]) -> Result<Self, NoLeaf> {
        match postcard::take_from_bytes(body(bytes)?) {
            Ok((leaf, [])) => Ok(leaf),
            Ok(_) | Err(_) => Err(NoLeaf::Malformed),
        }
    }

    /// The earlier leaves that count as `unknown` because of this one.
    pub fn renounces(&self) -> impl Iterator<Item = u64> + use<'_, T> {
        self.again.iter().chain(&self.lost).copied()
    }

    pub fn detail(&self, name: &str) -> Option<&str> {
        self.details
            .iter()
            .find(|(found, _)| found.as_ref() == name)
            .map(|(_, value)| value.as_ref())
    }
}

impl Stamp {
    /// All attempts of an operation fall into so many milliseconds, counted by [`Stamp::step`].
    pub const WINDOW: u64 = 20_000;

    pub fn of(leaf: &[u8]) -> Result<Self, NoLeaf> {
        Self::split(leaf).map(|(stamp, _)| stamp)
    }

    /// With the bytes that follow it.
    pub fn split(leaf: &[u8]) -> Result<(Self, &[u8]), NoLeaf> {
        postcard::take_from_bytes(body(leaf)?).map_err(|_| NoLeaf::Malformed)
    }

    /// What the time between two leaves counts for: a clock that jumps must not close the window.
    pub fn step(before: u64, after: u64) -> u64 {
        after.saturating_sub(before).min(1_000)
    }
}

fn body(leaf: &[u8]) -> Result<&[u8], NoLeaf> {
    match leaf {
        [FORMAT, body @ ..] => Ok(body),
        [other, ..] => Err(NoLeaf::Format(*other)),
        [] => Err(NoLeaf::Malformed),
    }
}

impl Outcome {
    pub const WORDS: [&str; 8] =
        ["released", "failed", "denied", "superseded", "done", "rejected", "replayed", "noted"];

    pub fn as_str(self) -> &'static str {
        Self::WORDS[self as usize]
    }
}

impl fmt::Display for Who {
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
