//! The messages between replicas. All of them cross the wire, so their shapes do not change.
//!
//! How they are sent is in [`crate::network`], how they are answered in [`crate::handler`].

use model_types::NodeId;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::{Deserialize, Serialize};

use crate::promises::Promised;
use crate::types::{LogId, SnapshotMeta, TypeConfig, Vote};

/// One request on the lane `Raft`. Append variants only.
#[derive(Deserialize, Serialize)]
pub(crate) enum Message {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    PreVote(VoteRequest<TypeConfig>),
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    /// Asks for the state of the disk. The answer is a [`Storage`](crate::Storage).
    Storage,
    /// Asks what the sender has promised, as far as the receiver knows. The answer is a
    /// [`Promised`].
    Promised,
    /// Tells the receiver what it has promised. The answer says whether the receiver still holds
    /// it; if not, the receiver is in doubt.
    Remind(Promised),
    /// Asks which snapshot the receiver could send. The answer is an `Option<Offer>`.
    Offer,
    /// Asks for bytes of that snapshot. An empty answer marks its end.
    Part(Part),
    /// Asks the leader to prove that it leads. The answer is a [`Leads`].
    Leads,
}

/// A quorum confirmed this leader after it was asked.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Leads {
    pub(crate) vote: Vote,
    /// The end of its log.
    pub(crate) last: LogId,
    pub(crate) voters: Vec<NodeId>,
}

/// Precedes the bytes of a snapshot on the lane `Snapshot`.
#[derive(Deserialize, Serialize)]
pub(crate) struct SnapshotHeader {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
}

/// A snapshot that a member could send.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Offer {
    pub(crate) meta: SnapshotMeta,
    pub(crate) bytes: u64,
}

/// A part of a snapshot, beginning at `offset`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Part {
    pub(crate) snapshot: Option<LogId>,
    pub(crate) offset: u64,
}
