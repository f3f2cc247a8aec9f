//! What a replica can be told, and what it answers.

use model_types::{Namespace, OperationId, Time};
use serde::{Deserialize, Serialize};
use trust::{Undecodable, decode, decode_first, encode};

use super::attribution::Attribution;
use super::change::Change;
use super::principal::Principal;
use super::receipt::Receipt;
use super::reject::Reject;
use crate::uses::Basis;

/// One entry of the log: a change, who asked for it and when.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Command {
    /// The proposer's clock.
    pub at: Time,
    /// The same operation told twice happens once, and is answered twice the same; where the answer
    /// bore a secret, the second is [`Reject::AlreadyDone`]: only the first knew the secret.
    pub operation: OperationId,
    pub by: Principal,
    pub idempotency: Option<Idempotency>,
    pub change: Change,
    /// Stored behind the command, and only once there is an audit log: older programs refuse such bytes.
    #[serde(skip)]
    pub attribution: Option<Box<Attribution>>,
}

impl Command {
    /// What its decision rested on.
    pub fn basis(&self) -> Option<&Basis> {
        self.attribution.as_ref()?.basis.as_deref()
    }

    /// The bytes that stand in the log.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = encode(self);
        bytes.extend(self.attribution.iter().flat_map(encode));
        bytes
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Undecodable> {
        let (command, rest) = decode_first(bytes)?;
        let attribution = (!rest.is_empty()).then(|| decode(rest)).transpose();
        Ok(Self {
            attribution: attribution.map_err(|_| Undecodable::Trailing(rest.len()))?,
            ..command
        })
    }
}

/// The caller's own name for the change.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Idempotency {
    pub namespace: Namespace,
    pub key: String,
    /// A keyed hash of the request: another request under the same key is refused.
    pub fingerprint: [u8; 32],
}

/// A receipt, and whether it is the memory of an earlier one under the same `Idempotency-Key`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Answer {
    pub receipt: Receipt,
    pub replayed: bool,
}

/// A rejected command changed nothing but the audit log.
pub type Outcome = Result<Answer, Reject>;
