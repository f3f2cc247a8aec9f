//! The RPC messages between replicas. Different releases exchange them, so their encoding must not
//! change.
//!
//! The `network` module sends them, and the `handler` module responds.

use model_types::NodeId;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::{Deserialize, Serialize};

use crate::fencing::promises::PeerPromises;
use crate::types::{LogId, SnapshotMeta, TypeConfig, Vote};

/// A request on the `Raft` channel. Variants are encoded by position, so add new ones only at the
/// end.
#[derive(Deserialize, Serialize)]
pub(crate) enum RaftMessage {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    PreVote(VoteRequest<TypeConfig>),
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    /// Requests the receiver's disk status.
    Storage,
    /// Asks which votes and log acknowledgements the receiver has seen from the sender. The
    /// response is a [`PeerPromises`].
    Promised,
    /// Lists the votes and log acknowledgements that the sender has received from the recipient.
    /// The recipient responds whether its disk still has them. If not, it stops voting and
    /// acknowledging entries.
    CheckPromises(PeerPromises),
    /// Asks for the metadata and size of the receiver's newest snapshot, if it has one.
    SnapshotOffer,
    /// Requests a chunk of a snapshot file. An empty response marks the end of the file.
    SnapshotPart(SnapshotPart),
    /// Asks the leader to confirm its leadership with a quorum.
    LeaderConfirmation,
}

/// A leader's response once a quorum has freshly confirmed its leadership.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct LeaderConfirmation {
    pub(crate) vote: Vote,
    /// The last entry in the leader's log.
    pub(crate) last: LogId,
    pub(crate) voters: Vec<NodeId>,
}

/// The header sent before the bytes of a snapshot upload.
#[derive(Deserialize, Serialize)]
pub(crate) struct SnapshotHeader {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
}

/// Describes a snapshot that a peer can download.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct SnapshotOffer {
    pub(crate) meta: SnapshotMeta,
    pub(crate) bytes: u64,
}

/// A request for the chunk of a snapshot file that starts at `offset`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct SnapshotPart {
    pub(crate) snapshot: Option<LogId>,
    pub(crate) offset: u64,
}
