//! The RPCs between members that were added with state format 4. Each has its own response type.
//!
//! They use a separate prefix byte on the forward channel, so older releases reject them cleanly
//! and [`Message`](super::Message) stays unchanged.

use model_types::{NodeId, TokenId};
use pipeline::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, OperatorsLink};

use super::drain::LeavingErrand;
use super::location::Here;

/// The first byte of a forward channel request that contains one of this module's RPCs.
pub const ERRAND_PREFIX: u8 = 3;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Errand {
    Leaving(LeavingErrand),
    TakeOver(TakeoverErrand),
    Scaling(ScalingErrand),
    Condition(ConditionErrand),
    /// Announces the sender's address and asks the receiver to verify it.
    Locate(Here),
}

/// Requests to the leader when operators take control of an auto-bootstrapped cluster.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum TakeoverErrand {
    FirstToken { id: TokenId, digest: [u8; 32] },
    TakeOver { link: Option<OperatorsLink>, grant: Option<AdmissionGrant> },
}

/// Requests that the leader sends before it removes a member that the configuration no longer
/// lists.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ScalingErrand {
    /// Requests the member names listed in the receiver's configuration.
    Expected,
}

/// Requests for details of a member's health.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ConditionErrand {
    /// Requests the receiver's active warnings.
    Warnings,
    /// Asks whether the receiver is a ready voter with its TLS certificate installed. Version 0.2.0
    /// rejects this request.
    Settled,
}

/// The response to an RPC. `T` is the success type of that RPC.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum ErrandReply<T> {
    Done(T),
    NotLeader { leader: Option<NodeId> },
    Failed(String),
}

pub(crate) fn reply<T: Serialize>(outcome: Result<T, Error>) -> Vec<u8> {
    trust::encode(&match outcome {
        Ok(value) => ErrandReply::Done(value),
        Err(Error::NotLeader { leader }) => ErrandReply::NotLeader { leader },
        Err(error) => ErrandReply::Failed(error.to_string()),
    })
}

pub(crate) fn read<T: DeserializeOwned>(answer: &[u8]) -> Result<T, Error> {
    match trust::decode(answer).map_err(|error| Error::Internal(error.to_string()))? {
        ErrandReply::Done(value) => Ok(value),
        ErrandReply::NotLeader { leader } => Err(Error::NotLeader { leader }),
        ErrandReply::Failed(why) => Err(Error::Internal(why)),
    }
}
