//! What members tell and ask one another beside the log: readings, acknowledgements, relays.
//!
//! A member speaks for itself only: whatever a message is about is the node that sent it. What
//! changes the state goes to the leader, which proposes it.

use model_types::{Epoch, NodeId, Time};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::backup::BackupStatus;
use super::node::{NodeRecovery, NodeStatus};

/// The first byte of a request on the forward lane that is one of these.
pub const LANE_PREFIX: u8 = 2;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Message {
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
    /// Which format of the state can you read? Programs before format 2 do not know the question.
    Format,
    /// Asked of the leader: an index that holds everything acknowledged before.
    Barrier,
    BackupStatus,
    /// Make the scheduled backup; the answer only says that it began.
    MakeBackup,
    /// How did your last start find your state?
    Recovery,
    /// From which index on do you keep the log?
    Keeps,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Reply {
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
    Keeps { from: u64 },
}

/// A reply of another kind than the question's.
pub(crate) fn unexpected(reply: &Reply) -> Error {
    Error::Internal(format!("an answer to another question: {reply:?}"))
}
