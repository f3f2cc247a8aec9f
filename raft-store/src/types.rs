//! The types that openraft is instantiated with.

use std::fmt;

use bytes::Bytes;
use openraft::impls::leader_id_std;
use openraft::type_config::alias;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

openraft::declare_raft_types!(
    /// openraft's type configuration. It uses standard Raft's single leader per term, so term and
    /// index identify an entry, as the log files require.
    pub(crate) TypeConfig:
        D = Proposal,
        R = ApplyResult,
        NodeId = u64,
        Node = (),
        LeaderId = leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type CommittedLeader = alias::CommittedLeaderIdOf<TypeConfig>;
pub(crate) type Membership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Members = openraft::Membership<u64, ()>;
pub(crate) type Payload = openraft::EntryPayload<Proposal, Members>;

/// An encoded `model::Command`. It is stored and replicated as opaque bytes.
#[derive(Clone, PartialEq)]
pub(crate) struct Proposal(pub(crate) Bytes);

/// The outcome of applying a log entry (`None` for Raft's internal entries) and the index of its
/// audit leaf.
#[derive(Debug)]
pub(crate) struct ApplyResult(pub(crate) Option<model::Outcome>, pub(crate) Option<u64>);

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

/// Returns the index of a log ID, or 0 for `None`. The result is also 0 for the cluster's initial
/// membership entry, which carries no command.
pub(crate) fn index_of(position: Option<&LogId>) -> u64 {
    position.map_or(0, LogId::index)
}

/// Returns the term of a log ID, or 0 for `None`.
pub(crate) fn term_of(position: Option<&LogId>) -> u64 {
    position.map_or(0, |id| **id.committed_leader_id())
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// Serialize as a byte string, which is faster than a sequence of `u8`. Each entry is encoded once
// for the log and once per peer.
impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ProposalVisitor;
        impl serde::de::Visitor<'_> for ProposalVisitor {
            type Value = Proposal;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }
            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Proposal, E> {
                Ok(Proposal(Bytes::copy_from_slice(bytes)))
            }
            fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Proposal, E> {
                Ok(Proposal(bytes.into()))
            }
        }
        deserializer.deserialize_byte_buf(ProposalVisitor)
    }
}
