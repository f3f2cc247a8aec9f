//! Why something was not done, for whoever answers the caller.

use model::{KeyState, Reject};
use model_types::{NodeId, Time};
use raft_store::{BarrierError, ProposeError};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::NoEntropy;

/// Each variant is one answer. Unless it says otherwise, nothing happened.
#[derive(Clone, Debug, Deserialize, Error, PartialEq, Serialize)]
pub enum Error {
    #[error("no valid credential")]
    Unauthenticated,
    #[error("the credential does not allow that")]
    Forbidden,
    #[error("{0} does not exist")]
    NotFound(String),
    #[error("{0} exists already")]
    AlreadyExists(String),
    #[error("{0}")]
    WrongState(String),
    /// It was done by an earlier request whose answer bore a secret that is not kept.
    #[error("that was done already, as {id}")]
    AlreadyDone { id: String },
    #[error("the revision is another one by now")]
    RevisionMismatch,
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    UnsupportedForKey(String),
    #[error("the idempotency key was used for another request")]
    IdempotencyKeyReused,
    /// One answer for every ciphertext that does not open, parse or belong.
    #[error("the ciphertext does not open")]
    Cryptographic,
    #[error("{0}")]
    RateLimited(String),
    /// Another node leads, or none: the edge goes there.
    #[error("this node does not lead")]
    NotLeader { leader: Option<NodeId> },
    #[error("no healthy HSM slot can serve this")]
    HsmUnavailable,
    #[error("the disk is nearly full: changes are refused")]
    StorageFull,
    #[error("this node is shutting down")]
    ShuttingDown,
    /// It may have happened, or may yet.
    #[error("the outcome is unknown")]
    OutcomeUnknown,
    #[error("{0}")]
    Internal(String),
    /// Not a failure: everything was checked and nothing was tried, as `dry_run` asks.
    #[error("dry run")]
    DryRun,
    #[error("{found} of the operators signed the statement, {expected} must")]
    TooFewSigners { expected: u16, found: usize },
    /// No role allows it without the operators.
    #[error("{0}")]
    NeedsSignatures(String),
    /// No result leaves without its record.
    #[error("{0}")]
    AuditDegraded(String),
    #[error("this version of the key has encrypted as many messages as is safe: rotate the key")]
    BoundReached,
    #[error("that needs more than the key's `limits_left`: an officer can raise `limits`")]
    LimitReached,
    #[error("it was used within its `destruction_unused_for`: wait, or destroy it with `force`")]
    InUse { last_used_at: Time },
    /// The caller has the right, but would give what he does not hold.
    #[error("{0}")]
    AboveCeiling(String),
    #[error("the namespace is frozen: an admin can thaw it")]
    Frozen,
    /// Each with its offset in the text.
    #[error("the policy is not valid")]
    InvalidPolicy(Vec<(u32, String)>),
    #[error("{0}")]
    QuotaExceeded(String),
    /// No answer: the request is served again. See [`crate::Turn`].
    #[error("what the decision rested on has changed")]
    Superseded,
    /// The credential may be valid. Nodes that are older than format 5 cannot decode this.
    #[error("Kubernetes could not review the token; `strongroom issuer show` tells an admin why")]
    IssuerUnavailable,
}

impl From<model::Broken> for Error {
    fn from(broken: model::Broken) -> Self {
        Self::Internal(broken.to_string())
    }
}

impl From<BarrierError> for Error {
    fn from(error: BarrierError) -> Self {
        match error {
            BarrierError::NotLeader { leader } => Self::NotLeader { leader },
            // A leader that reaches no quorum does not lead in any way that matters.
            BarrierError::Timeout => Self::NotLeader { leader: None },
            BarrierError::Stopped => Self::ShuttingDown,
        }
    }
}

impl From<ProposeError> for Error {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader { leader },
            ProposeError::Unknown(_) => Self::OutcomeUnknown,
            ProposeError::StorageFull => Self::StorageFull,
            ProposeError::Stopped => Self::ShuttingDown,
        }
    }
}

impl From<NoEntropy> for Error {
    fn from(error: NoEntropy) -> Self {
        Self::Internal(error.to_string())
    }
}

impl From<Reject> for Error {
    fn from(reject: Reject) -> Self {
        match reject {
            Reject::AlreadyExists(what) => Self::AlreadyExists(what),
            Reject::NotFound(what) => Self::NotFound(what),
            Reject::RevisionMismatch { .. } => Self::RevisionMismatch,
            Reject::WrongKeyState { state } => Self::of_key_state(state),
            Reject::WrongState(why) => Self::WrongState(why),
            Reject::Invalid(why) => Self::Invalid(why),
            Reject::IdempotencyKeyReused => Self::IdempotencyKeyReused,
            Reject::AlreadyDone { id } => Self::AlreadyDone { id: id.to_string() },
            Reject::TooManyIdempotencyKeys => Self::RateLimited(reject.to_string()),
            Reject::OtherMaterial => Self::Cryptographic,
            Reject::UnsupportedForKey(why) => Self::UnsupportedForKey(why),
            Reject::Superseded(_) => Self::Superseded,
            Reject::QuotaExceeded(why) => Self::QuotaExceeded(why),
            Reject::JoinRefused => Self::Forbidden,
            Reject::Revoked => Self::Unauthenticated,
            Reject::NeedsFormat { .. } => Self::WrongState(reject.to_string()),
            Reject::Initialised => Self::WrongState("the cluster exists already".into()),
            // Repeated where they arise; what is left over is a race that was lost too often.
            Reject::StaleVersion { .. } | Reject::StaleEpoch { .. } => {
                Self::WrongState("the key changed at the same time, try again".into())
            }
            Reject::Uninitialised => Self::NotLeader { leader: None },
            Reject::ClockAhead { .. } | Reject::ClockUnwitnessed => {
                Self::Internal("the cluster's clocks disagree".into())
            }
        }
    }
}

impl Error {
    /// Its reason in the audit log. `None` where it is no answer to a known caller, or not the last one.
    pub fn reason(&self) -> Option<&'static str> {
        Some(match self {
            Self::Unauthenticated
            | Self::NotLeader { .. }
            | Self::ShuttingDown
            | Self::Superseded
            | Self::IssuerUnavailable
            | Self::OutcomeUnknown => return None,
            Self::Forbidden | Self::NeedsSignatures(_) | Self::AboveCeiling(_) => "forbidden",
            Self::Frozen => "frozen",
            Self::InvalidPolicy(_) => "invalid_policy",
            Self::QuotaExceeded(_) => "quota_exceeded",
            Self::NotFound(_) => "not_found",
            Self::AlreadyExists(_) => "already_exists",
            Self::WrongState(_) | Self::InUse { .. } => "wrong_state",
            Self::AlreadyDone { .. } => "already_done",
            Self::RevisionMismatch => "revision_mismatch",
            Self::Invalid(_) => "invalid_argument",
            Self::UnsupportedForKey(_) => "unsupported_for_key",
            Self::IdempotencyKeyReused => "idempotency_key_reused",
            Self::Cryptographic | Self::TooFewSigners { .. } => "cryptographic_failure",
            Self::RateLimited(_) => "rate_limited",
            Self::HsmUnavailable => "hsm_unavailable",
            Self::StorageFull => "storage_full",
            Self::Internal(_) => "internal",
            Self::DryRun => "dry_run",
            Self::AuditDegraded(_) => "audit_degraded",
            Self::LimitReached | Self::BoundReached => "limit_reached",
        })
    }

    /// Whether its leaf says `denied`.
    pub fn denies(&self) -> bool {
        matches!(self.reason(), Some("forbidden" | "frozen"))
    }

    /// For what a key in this state does not allow, and what would change that.
    pub fn of_key_state(state: KeyState) -> Self {
        Self::WrongState(state.word().refusal("the key"))
    }
}
