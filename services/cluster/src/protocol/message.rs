//! Requests between members outside Raft: status queries, acknowledgements and relayed joins.
//!
//! A report always concerns its sender, so one member cannot speak for another. Requests that
//! change the state go to the leader, which proposes the change.

use backup_store::messages::BackupStatus;
use model_types::{Epoch, NodeId, Time};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::node::{NodeRecovery, NodeStatus};

/// The first byte of a request between members that identifies it as a `MemberRequest`.
pub const MESSAGE_PREFIX: u8 = 2;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum MemberRequest {
    Status,
    Clock,
    AcknowledgeEpoch {
        epoch: Epoch,
    },
    ForgotEpoch {
        epoch: Epoch,
    },
    Certify {
        spki: Vec<u8>,
        names: Vec<String>,
    },
    MoveMember {
        api_address: String,
        peer_address: String,
        zone: Option<String>,
    },
    JoinRelay {
        spki: Vec<u8>,
        request: Vec<u8>,
    },
    /// Requests the newest state format that the receiver supports.
    Format,
    /// Requests a read index from the leader: a log index that covers all acknowledged writes.
    Barrier,
    BackupStatus,
    /// Starts a scheduled backup. The response does not wait for the backup to finish.
    MakeBackup,
    /// Asks how the receiver recovered its state at its last startup.
    Recovery,
    /// Requests the index up to which the receiver has purged its Raft log.
    LogStart,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum MemberResponse {
    Done,
    NotLeader { leader: Option<NodeId> },
    Failed(String),
    Status(Box<NodeStatus>),
    Clock(Time),
    Certificate(String),
    Join(Vec<u8>),
    Format { most: u16 },
    Barrier(u64),
    BackupStatus(BackupStatus),
    Recovery(NodeRecovery),
    LogStart { from: u64 },
}

/// Builds the error for a response whose type does not match the request.
pub(crate) fn unexpected_response(reply: &MemberResponse) -> Error {
    Error::Internal(format!("unexpected response: {reply:?}"))
}
