//! What members ask of one another since format 4, each kind with a type of its own.
//!
//! These have a first byte of their own on the forward lane: a program that does not know it refuses
//! before anything is done, and [`Message`](super::Message) keeps its shape.

use model_types::{NodeId, TokenId};
use pipeline::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, OperatorsLink};

use super::leaving::LeavingErrand;
use super::location::Here;

/// The first byte of a request on the forward lane that is one of these.
pub const ERRAND_PREFIX: u8 = 3;

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum Errand {
    Leaving(LeavingErrand),
    TakeOver(TakeoverErrand),
    Scaling(ScalingErrand),
    Condition(ConditionErrand),
    /// Do you reach me there?
    Locate(Here),
}

/// Of whoever takes a cluster over that founded itself, asked of the leader.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum TakeoverErrand {
    FirstToken { id: TokenId, digest: [u8; 32] },
    TakeOver { link: Option<OperatorsLink>, grant: Option<AdmissionGrant> },
}

/// Of the leader that removes members whom nobody expects any more.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ScalingErrand {
    /// Whom does your configuration expect?
    Expected,
}

/// Of whoever shows how the members are.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum ConditionErrand {
    /// What does not work on your node?
    Warnings,
    /// Do you vote and serve, with your certificate? Nodes of 0.2.0 reject this request.
    Settled,
}

/// `T` is what the errand's kind answers.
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
