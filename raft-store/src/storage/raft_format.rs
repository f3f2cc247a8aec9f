//! The released encoding of votes, log IDs, memberships and log entries, on disk and between nodes.
//!
//! openraft is built without its `serde` feature, so an upgrade cannot change these bytes. Mark a
//! field that holds one of its types with `#[serde(with = "raft_format")]`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::storage::codec;
use crate::types::{
    Entry, LogId, Members, Membership, Payload, Proposal, SnapshotMeta, Vote, log_id,
};

/// A type of openraft that is encoded as one of this module's types.
pub(crate) trait RaftValue: Sized {
    type Encoded: Serialize + DeserializeOwned;

    fn to_encoded(&self) -> Self::Encoded;

    /// Fails if openraft's type cannot represent the value.
    fn from_encoded(encoded: Self::Encoded) -> io::Result<Self>;
}

pub(crate) fn encode(value: &impl RaftValue) -> Vec<u8> {
    codec::encode(&value.to_encoded())
}

pub(crate) fn decode<T: RaftValue>(bytes: &[u8]) -> io::Result<T> {
    T::from_encoded(codec::decode(bytes)?)
}

pub(crate) fn serialize<S: Serializer>(
    value: &impl RaftValue,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    value.to_encoded().serialize(serializer)
}

pub(crate) fn deserialize<'de, T: RaftValue, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    T::from_encoded(T::Encoded::deserialize(deserializer)?).map_err(D::Error::custom)
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedVote {
    leader_id: EncodedLeaderId,
    /// Whether a quorum has granted the vote.
    committed: bool,
}

#[derive(Deserialize, Serialize)]
struct EncodedLeaderId {
    term: u64,
    /// Encoded as an option, but always present.
    #[serde(serialize_with = "serialize_some", deserialize_with = "deserialize_some")]
    voted_for: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
fn serialize_some<S: Serializer>(node: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_some(node)
}

fn deserialize_some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    Option::deserialize(deserializer)?.ok_or_else(|| D::Error::custom("a vote must name a node"))
}

impl RaftValue for Vote {
    type Encoded = EncodedVote;

    fn to_encoded(&self) -> EncodedVote {
        let leader = self.leader_id();
        let leader_id = EncodedLeaderId { term: leader.term, voted_for: leader.voted_for };
        EncodedVote { leader_id, committed: self.committed }
    }

    fn from_encoded(EncodedVote { leader_id, committed }: EncodedVote) -> io::Result<Self> {
        Ok(Self { committed, ..Self::new(leader_id.term, leader_id.voted_for) })
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedLogId {
    /// The term, which identifies the leader that created the entry.
    leader_id: u64,
    index: u64,
}

impl RaftValue for LogId {
    type Encoded = EncodedLogId;

    fn to_encoded(&self) -> EncodedLogId {
        EncodedLogId { leader_id: **self.committed_leader_id(), index: self.index() }
    }

    fn from_encoded(encoded: EncodedLogId) -> io::Result<Self> {
        Ok(log_id(encoded.leader_id, encoded.index))
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedMembers {
    /// The voters: one set, or two during joint consensus.
    configs: Vec<BTreeSet<u64>>,
    /// The voters and the learners.
    #[expect(clippy::zero_sized_map_values, reason = "the released encoding is a map")]
    nodes: BTreeMap<u64, ()>,
}

impl RaftValue for Members {
    type Encoded = EncodedMembers;

    fn to_encoded(&self) -> EncodedMembers {
        let nodes = self.nodes().map(|(node, ())| (*node, ())).collect();
        EncodedMembers { configs: self.get_joint_config().clone(), nodes }
    }

    fn from_encoded(encoded: EncodedMembers) -> io::Result<Self> {
        Self::new(encoded.configs, encoded.nodes)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedMembership {
    log_id: Option<EncodedLogId>,
    membership: EncodedMembers,
}

impl RaftValue for Membership {
    type Encoded = EncodedMembership;

    fn to_encoded(&self) -> EncodedMembership {
        EncodedMembership {
            log_id: self.log_id().to_encoded(),
            membership: self.membership().to_encoded(),
        }
    }

    fn from_encoded(encoded: EncodedMembership) -> io::Result<Self> {
        Ok(Self::new(
            Option::from_encoded(encoded.log_id)?,
            Members::from_encoded(encoded.membership)?,
        ))
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedSnapshotMeta {
    last_log_id: Option<EncodedLogId>,
    last_membership: EncodedMembership,
    /// Written empty, and ignored when read.
    #[serde(default)]
    snapshot_id: String,
}

impl RaftValue for SnapshotMeta {
    type Encoded = EncodedSnapshotMeta;

    fn to_encoded(&self) -> EncodedSnapshotMeta {
        EncodedSnapshotMeta {
            last_log_id: self.last_log_id.to_encoded(),
            last_membership: self.last_membership.to_encoded(),
            snapshot_id: String::new(),
        }
    }

    fn from_encoded(encoded: EncodedSnapshotMeta) -> io::Result<Self> {
        Ok(Self {
            last_log_id: Option::from_encoded(encoded.last_log_id)?,
            last_membership: Membership::from_encoded(encoded.last_membership)?,
        })
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) enum EncodedPayload {
    Blank,
    Normal(Proposal),
    Membership(EncodedMembers),
}

impl RaftValue for Payload {
    type Encoded = EncodedPayload;

    fn to_encoded(&self) -> EncodedPayload {
        match self {
            Self::Blank => EncodedPayload::Blank,
            Self::Normal(proposal) => EncodedPayload::Normal(proposal.clone()),
            Self::Membership(members) => EncodedPayload::Membership(members.to_encoded()),
        }
    }

    fn from_encoded(encoded: EncodedPayload) -> io::Result<Self> {
        Ok(match encoded {
            EncodedPayload::Blank => Self::Blank,
            EncodedPayload::Normal(proposal) => Self::Normal(proposal),
            EncodedPayload::Membership(members) => {
                Self::Membership(Members::from_encoded(members)?)
            }
        })
    }
}

#[derive(Deserialize, Serialize)]
pub(crate) struct EncodedEntry {
    log_id: EncodedLogId,
    payload: EncodedPayload,
}

impl RaftValue for Entry {
    type Encoded = EncodedEntry;

    fn to_encoded(&self) -> EncodedEntry {
        EncodedEntry { log_id: self.log_id.to_encoded(), payload: self.payload.to_encoded() }
    }

    fn from_encoded(encoded: EncodedEntry) -> io::Result<Self> {
        Ok(Self {
            log_id: LogId::from_encoded(encoded.log_id)?,
            payload: Payload::from_encoded(encoded.payload)?,
        })
    }
}

impl<T: RaftValue> RaftValue for Option<T> {
    type Encoded = Option<T::Encoded>;

    fn to_encoded(&self) -> Self::Encoded {
        self.as_ref().map(T::to_encoded)
    }

    fn from_encoded(encoded: Self::Encoded) -> io::Result<Self> {
        encoded.map(T::from_encoded).transpose()
    }
}

impl RaftValue for (Vote, LogId) {
    type Encoded = (EncodedVote, EncodedLogId);

    fn to_encoded(&self) -> Self::Encoded {
        (self.0.to_encoded(), self.1.to_encoded())
    }

    fn from_encoded((vote, last): Self::Encoded) -> io::Result<Self> {
        Ok((Vote::from_encoded(vote)?, LogId::from_encoded(last)?))
    }
}
