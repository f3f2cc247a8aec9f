//! The RPC messages between replicas. Different releases exchange them, so their encoding must not
//! change.
//!
//! The `network` module sends them, and the `handler` module responds.

use std::io;

use model_types::NodeId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use crate::consensus::append_order::AppendPosition;
use crate::fencing::promises::PeerPromises;
use crate::storage::raft_format::{self, EncodedEntry, RaftValue};
use crate::types::{Entry, LogId, SnapshotMeta, TypeConfig, Vote};

/// A request on the `Raft` channel. Variants are encoded by position, so add new ones only at the
/// end.
#[derive(Deserialize, Serialize)]
pub(crate) enum RaftMessage {
    Append(AppendRpc),
    Vote(VoteRpc),
    PreVote(VoteRpc),
    TransferLeader(TransferRpc),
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
    /// An `Append` that may overlap others.
    OrderedAppend(AppendPosition, AppendRpc),
}

/// Raft's `AppendEntries` request.
#[derive(Deserialize, Serialize)]
pub(crate) struct AppendRpc {
    #[serde(with = "raft_format")]
    vote: Vote,
    #[serde(with = "raft_format")]
    prev_log_id: Option<LogId>,
    entries: Vec<EncodedEntry>,
    #[serde(with = "raft_format")]
    leader_commit: Option<LogId>,
}

impl From<AppendEntriesRequest<TypeConfig>> for AppendRpc {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = request;
        let entries = entries.iter().map(Entry::to_encoded).collect();
        Self { vote, prev_log_id, entries, leader_commit }
    }
}

impl AppendRpc {
    pub(crate) fn into_request(self) -> io::Result<AppendEntriesRequest<TypeConfig>> {
        let Self { vote, prev_log_id, entries, leader_commit } = self;
        let entries = entries.into_iter().map(Entry::from_encoded).collect::<io::Result<_>>()?;
        Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
    }
}

/// The response to an [`AppendRpc`].
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub(crate) enum AppendReply {
    /// The follower has synced its log up to the request's last entry.
    Success,
    /// The follower has synced its log only up to this entry.
    PartialSuccess(#[serde(with = "raft_format")] Option<LogId>),
    /// The follower's log lacks the request's `prev_log_id`.
    Conflict,
    HigherVote(#[serde(with = "raft_format")] Vote),
}

impl AppendReply {
    /// Converts openraft's result for a request that ends at `last`.
    pub(crate) fn new(result: &AppendResult<TypeConfig>, last: Option<LogId>) -> Self {
        match result {
            Ok(matched) if *matched == last => Self::Success,
            Ok(matched) => Self::PartialSuccess(*matched),
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(*vote),
        }
    }

    /// Converts the response to a request with the entries after `previous` up to `last`. Returns
    /// `None` if no correct follower would respond to that request in this way.
    pub(crate) fn into_result(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<TypeConfig>> {
        match self {
            Self::Success => Some(Ok(last)),
            Self::PartialSuccess(matched) => {
                (previous..=last).contains(&matched).then_some(Ok(matched))
            }
            Self::Conflict => Some(Err(AppendError::Conflict { log_id: previous?, hint: None })),
            Self::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

/// Raft's `RequestVote` request, which is also used for pre-votes.
#[derive(Deserialize, Serialize)]
pub(crate) struct VoteRpc {
    #[serde(with = "raft_format")]
    pub(crate) vote: Vote,
    #[serde(with = "raft_format")]
    pub(crate) last_log_id: Option<LogId>,
    /// Whether the candidate claims that the leader is transferring its leadership to it.
    #[serde(default)]
    pub(crate) leadership_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for VoteRpc {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
    }
}

/// The response to a [`VoteRpc`].
#[derive(Deserialize, Serialize)]
pub(crate) struct VoteReply {
    #[serde(with = "raft_format")]
    pub(crate) vote: Vote,
    pub(crate) vote_granted: bool,
    #[serde(with = "raft_format")]
    pub(crate) last_log_id: Option<LogId>,
}

impl From<VoteResponse<TypeConfig>> for VoteReply {
    fn from(VoteResponse { vote, vote_granted, last_log_id }: VoteResponse<TypeConfig>) -> Self {
        Self { vote, vote_granted, last_log_id }
    }
}

impl From<VoteReply> for VoteResponse<TypeConfig> {
    fn from(VoteReply { vote, vote_granted, last_log_id }: VoteReply) -> Self {
        Self { vote, vote_granted, last_log_id }
    }
}

/// Announces a leadership transfer to every voter. The response is a `Result<(), TransferRejection>`.
#[derive(Deserialize, Serialize)]
pub(crate) struct TransferRpc {
    #[serde(with = "raft_format")]
    from_leader: Vote,
    to_node_id: u64,
    #[serde(with = "raft_format")]
    last_log_id: Option<LogId>,
}

impl From<TransferLeaderRequest<TypeConfig>> for TransferRpc {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from_leader: *request.from_leader(),
            to_node_id: *request.to_node_id(),
            last_log_id: request.last_log_id().copied(),
        }
    }
}

impl From<TransferRpc> for TransferLeaderRequest<TypeConfig> {
    fn from(rpc: TransferRpc) -> Self {
        Self::new(rpc.from_leader, rpc.to_node_id, rpc.last_log_id)
    }
}

/// Why the target of a leadership transfer does not start an election.
#[derive(Deserialize, Serialize)]
pub(crate) enum TransferRejection {
    VoteChanged {
        #[serde(with = "raft_format")]
        expected: Vote,
        #[serde(with = "raft_format")]
        actual: Vote,
    },
    LogNotFlushed {
        #[serde(with = "raft_format")]
        expected: Option<LogId>,
        #[serde(with = "raft_format")]
        actual: Option<LogId>,
    },
}

impl From<TransferLeaderError<TypeConfig>> for TransferRejection {
    fn from(error: TransferLeaderError<TypeConfig>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected, actual }
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected, actual }
            }
        }
    }
}

impl From<TransferRejection> for TransferLeaderError<TypeConfig> {
    fn from(rejection: TransferRejection) -> Self {
        match rejection {
            TransferRejection::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected, actual }
            }
            TransferRejection::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected, actual }
            }
        }
    }
}

/// A leader's response once a quorum has freshly confirmed its leadership.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct LeaderConfirmation {
    #[serde(with = "raft_format")]
    pub(crate) vote: Vote,
    /// The last entry in the leader's log.
    #[serde(with = "raft_format")]
    pub(crate) last: LogId,
    pub(crate) voters: Vec<NodeId>,
}

/// The header sent before the bytes of a snapshot upload.
#[derive(Deserialize, Serialize)]
pub(crate) struct SnapshotHeader {
    #[serde(with = "raft_format")]
    pub(crate) vote: Vote,
    #[serde(with = "raft_format")]
    pub(crate) meta: SnapshotMeta,
}

/// The response to a snapshot upload. The receiver has accepted it if this is the sender's vote.
#[derive(Deserialize, Serialize)]
pub(crate) struct SnapshotReply {
    #[serde(with = "raft_format")]
    pub(crate) vote: Vote,
}

/// Describes a snapshot that a peer can download.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct SnapshotOffer {
    #[serde(with = "raft_format")]
    pub(crate) meta: SnapshotMeta,
    pub(crate) bytes: u64,
}

/// A request for the chunk of a snapshot file that starts at `offset`.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct SnapshotPart {
    #[serde(with = "raft_format")]
    pub(crate) snapshot: Option<LogId>,
    pub(crate) offset: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    #[test]
    fn append_results_survive_the_released_encoding() {
        let [previous, middle, last] = [4, 5, 6].map(|index| log_id(2, index));
        for result in [
            Ok(Some(last)),
            Ok(Some(middle)),
            Ok(Some(previous)),
            Err(AppendError::Conflict { log_id: previous, hint: None }),
            Err(AppendError::HigherVote(Vote::new(3, 1))),
        ] {
            let reply = AppendReply::new(&result, Some(last));
            assert_eq!(reply.into_result(Some(previous), Some(last)), Some(result));
        }
    }

    #[test]
    fn a_reply_that_does_not_fit_its_request_is_invalid() {
        let at = |index| Some(log_id(2, index));
        assert_eq!(AppendReply::PartialSuccess(at(3)).into_result(at(4), at(6)), None);
        assert_eq!(AppendReply::PartialSuccess(at(7)).into_result(at(4), at(6)), None);
        assert_eq!(AppendReply::Conflict.into_result(None, at(6)), None);
    }
}
