//! The state machine's metadata: the last applied log ID, the membership, and the digest of all
//! records.

use serde::{Deserialize, Serialize};

use crate::storage::codec::{decode, encode};
use crate::storage::corruption::Corruption;
use crate::storage::digest::{DigestKey, SetDigest};
use crate::storage::raft_format;
use crate::types::{LogId, Membership, index_of};

/// The sled key of the metadata. Keys that start with a zero byte are reserved for this crate.
pub(crate) const META_KEY: [u8; 1] = [0];

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct StateMeta {
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: Membership,
    pub(crate) digest: SetDigest,
    pub(crate) records: u64,
    /// The total size of all record keys and values.
    pub(crate) bytes: u64,
}

#[derive(Deserialize, Serialize)]
struct StoredMeta {
    #[serde(with = "raft_format")]
    applied: Option<LogId>,
    #[serde(with = "raft_format")]
    membership: Membership,
    digest: [u8; 32],
    records: u64,
    bytes: u64,
}

impl StateMeta {
    pub(crate) fn index(&self) -> u64 {
        index_of(self.applied.as_ref())
    }

    /// Updates the digest, record count and size for a record whose value changes from `before` to
    /// `after`.
    pub(crate) fn update_totals(
        &mut self,
        key: &DigestKey,
        name: &[u8],
        before: Option<&[u8]>,
        after: Option<&[u8]>,
    ) {
        let size = |value: &[u8]| (name.len() + value.len()) as u64;
        if let Some(before) = before {
            self.digest.remove(key.record(name, before));
            self.records = self.records.wrapping_sub(1);
            self.bytes = self.bytes.wrapping_sub(size(before));
        }
        if let Some(after) = after {
            self.digest.add(key.record(name, after));
            self.records = self.records.wrapping_add(1);
            self.bytes = self.bytes.wrapping_add(size(after));
        }
    }

    /// Whether both have the same digest, record count and total size.
    pub(crate) fn has_same_totals(&self, other: &Self) -> bool {
        (self.digest, self.records, self.bytes) == (other.digest, other.records, other.bytes)
    }

    pub(crate) fn seal(&self, key: &DigestKey) -> Vec<u8> {
        let mut bytes = encode(&StoredMeta {
            applied: self.applied,
            membership: self.membership.clone(),
            digest: self.digest.to_bytes(),
            records: self.records,
            bytes: self.bytes,
        });
        let tag = key.tag(&bytes);
        bytes.extend_from_slice(&tag);
        bytes
    }

    pub(crate) fn open(key: &DigestKey, sealed: &[u8]) -> Result<Self, Corruption> {
        let (bytes, tag) = sealed
            .split_last_chunk::<32>()
            .ok_or_else(|| Corruption::new("the metadata is truncated"))?;
        if key.tag(bytes) != *tag {
            return Err(Corruption::new("the metadata's checksum is wrong"));
        }
        let stored: StoredMeta =
            decode(bytes).map_err(|error| Corruption::new(format!("invalid metadata: {error}")))?;
        Ok(Self {
            applied: stored.applied,
            membership: stored.membership,
            digest: SetDigest::from_bytes(stored.digest),
            records: stored.records,
            bytes: stored.bytes,
        })
    }
}
