//! The RPCs between members that each have their own response type. New RPCs belong here, and not
//! in [`MemberRequest`](super::MemberRequest).

use backup_store::messages::ChainRpc;
use model_types::{Epoch, KekId, NodeId, Revision, TokenId};
use pipeline::Error;
use raft_store::Replica;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, OperatorsLink};
use wrapping::RewrappedKey;

use super::drain::DrainRpc;
use super::location::AddressAnnouncement;

/// The first byte of a request between members that identifies it as a `PeerRpc`.
pub const RPC_PREFIX: u8 = 3;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum PeerRpc {
    Drain(DrainRpc),
    TakeOver(TakeoverRpc),
    Scaling(ScalingRpc),
    Condition(ConditionRpc),
    /// Announces the sender's address and asks the receiver to verify it.
    Locate(AddressAnnouncement),
    /// Asks the leader to record one of the sender's backups.
    RecordBackup(Box<model::BackupRecord>),
    /// Requests the receiver's [`NodeFacts`].
    Facts,
    /// Asks the leader to record that the sender has purged its files.
    RecordPurge {
        through: Revision,
        has_old_data: bool,
    },
    /// Passes on a third member's announcement, which the receiver verifies itself.
    Relay(AddressAnnouncement),
    Chain(ChainRpc),
    /// Asks whether the receiver's token agrees with each rewrap. The response may cover only the
    /// first keys. Release 0.5 rejects this request and the following ones.
    CheckRewrap(RewrapCheck),
    /// Tells the receiver that the leader's token and a third one disagree with its own.
    SuspendToken,
    /// Tells the leader that the sender's copy of this epoch's KEK does not unwrap.
    RejectShare(Epoch),
    /// Requests a [`DigestReport`].
    Digests,
}

/// The digests of a member's state at recent log indexes.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct DigestReport {
    pub(crate) digests: raft_store::Digests,
    /// Whether the member has ever diverged. Its digests agree again once its wrong record is deleted.
    pub(crate) is_diverged: bool,
}

impl DigestReport {
    pub(crate) fn of(replica: &Replica) -> Self {
        Self { digests: replica.digests(), is_diverged: replica.is_diverged() }
    }
}

/// Keys that the leader has rewrapped from one KEK to another, but not proposed yet.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct RewrapCheck {
    pub(crate) from: KekId,
    pub(crate) to: KekId,
    pub(crate) keys: Vec<RewrappedKey>,
}

/// What `doctor` needs to know about a member besides its status.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct NodeFacts {
    /// The manufacturer and model of the HSM token. Only release 0.5 reads it.
    pub(crate) hsm_model: String,
    pub backup_interval_ms: Option<u64>,
    /// The member's newest backup that is not in the replicated state yet.
    pub unrecorded_backup: Option<model::BackupRecord>,
}

/// Requests to the leader when operators take control of an auto-bootstrapped cluster.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum TakeoverRpc {
    FirstToken { id: TokenId, digest: [u8; 32] },
    TakeOver { link: Option<OperatorsLink>, grant: Option<AdmissionGrant> },
}

/// Requests that the leader sends before it removes a member that the configuration no longer
/// lists.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ScalingRpc {
    /// Requests the member names listed in the receiver's configuration.
    Expected,
}

/// Requests for details of a member's health.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ConditionRpc {
    /// Requests the receiver's active warnings.
    Warnings,
    /// Asks whether the receiver is a ready voter with its TLS certificate installed.
    Settled,
    /// Asks whether the receiver is fit to lead and in contact with a quorum.
    CanLead,
}

/// The response to an RPC. `T` is the success type of that RPC.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum RpcResponse<T> {
    Done(T),
    NotLeader { leader: Option<NodeId> },
    Failed(String),
}

pub(crate) fn encode_response<T: Serialize>(outcome: Result<T, Error>) -> Vec<u8> {
    trust::encode(&match outcome {
        Ok(value) => RpcResponse::Done(value),
        Err(Error::NotLeader { leader }) => RpcResponse::NotLeader { leader },
        Err(error) => RpcResponse::Failed(error.to_string()),
    })
}

pub(crate) fn decode_response<T: DeserializeOwned>(response: &[u8]) -> Result<T, Error> {
    match trust::decode(response).map_err(|error| Error::Internal(error.to_string()))? {
        RpcResponse::Done(value) => Ok(value),
        RpcResponse::NotLeader { leader } => Err(Error::NotLeader { leader }),
        RpcResponse::Failed(reason) => Err(Error::Internal(reason)),
    }
}
