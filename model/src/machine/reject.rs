//! Why a command changed nothing.

use model_types::{Epoch, Revision, Time, TokenId, Version};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::keys::KeyState;

/// The places of its variants are stored: new ones come last.
#[derive(Clone, Debug, Deserialize, Error, PartialEq, Serialize)]
pub enum Reject {
    #[error("there is no cluster yet")]
    Uninitialised,
    #[error("the cluster exists already")]
    Initialised,
    #[error("{0} exists already")]
    AlreadyExists(String),
    #[error("{0} does not exist")]
    NotFound(String),
    #[error("the revision is {current:?}")]
    RevisionMismatch { current: Revision },
    #[error("the key is {state:?}")]
    WrongKeyState { state: KeyState },
    #[error("the state does not allow that: {0}")]
    WrongState(String),
    #[error("the latest version is {current}")]
    StaleVersion { current: Version },
    /// The bytes are wrapped under an epoch that is not the active one: wrap again.
    #[error("the active epoch is {active}")]
    StaleEpoch { active: Epoch },
    #[error("{0}")]
    Invalid(String),
    #[error("the clock is more than a minute ahead of the log's time {log:?}")]
    ClockAhead { log: Time },
    #[error("the readings are not from a majority of the voters")]
    ClockUnwitnessed,
    #[error("the idempotency key was used for another request")]
    IdempotencyKeyReused,
    /// The first answer bore a secret, so it was not kept.
    #[error("that was done already, as {id}")]
    AlreadyDone { id: TokenId },
    #[error("too many idempotency keys are live for this principal")]
    TooManyIdempotencyKeys,
    #[error("the join token is unknown, expired, used up or not for this node")]
    JoinRefused,
    /// The token it was decided on was revoked before it came to be applied.
    #[error("the credential is no longer valid")]
    Revoked,
    #[error("that needs format {needed} of the state, which is at format {current}")]
    NeedsFormat { needed: u16, current: u16 },
    #[error("the material is not that of the key, or its import key is used up")]
    OtherMaterial,
    #[error("{0}")]
    UnsupportedForKey(String),
    /// Something of this kind, on which its decision rested, has changed: decide afresh.
    #[error("its {0} changed at the same time")]
    Superseded(String),
    #[error("{0}")]
    QuotaExceeded(String),
}

impl Reject {
    pub fn no_audit_log() -> Self {
        Self::NotFound("the audit log, which begins with format 4,".into())
    }

    pub fn no_access() -> Self {
        Self::NotFound("this part of access control, which begins with format 4,".into())
    }

    /// What is not there has the revision 0.
    pub(crate) fn unless_expected(
        expected: Option<Revision>,
        current: Option<Revision>,
    ) -> Result<(), Self> {
        let current = current.unwrap_or_default();
        if expected.is_none_or(|it| it == current) {
            Ok(())
        } else {
            Err(Self::RevisionMismatch { current })
        }
    }

    pub fn not_rotated() -> Self {
        let why = "the cluster makes no material for an imported key: import with `new_version`";
        Self::UnsupportedForKey(why.into())
    }

    /// The outcome in its leaf. What lost a race is made anew by its proposer.
    pub(crate) fn outcome(&self) -> merkle_log::Outcome {
        if matches!(self, Self::StaleVersion { .. } | Self::StaleEpoch { .. } | Self::Superseded(_))
        {
            merkle_log::Outcome::Superseded
        } else if matches!(self, Self::AlreadyDone { .. }) {
            merkle_log::Outcome::Replayed
        } else {
            merkle_log::Outcome::Rejected
        }
    }

    /// The reason in its leaf.
    pub(crate) fn code(&self) -> &str {
        match self {
            Self::AlreadyExists(_) => "already_exists",
            Self::NotFound(_) => "not_found",
            Self::RevisionMismatch { .. } => "revision_mismatch",
            Self::Uninitialised
            | Self::Initialised
            | Self::WrongKeyState { .. }
            | Self::WrongState(_)
            | Self::NeedsFormat { .. } => "wrong_state",
            Self::StaleVersion { .. } => "version",
            Self::StaleEpoch { .. } => "epoch",
            Self::Invalid(_) => "invalid_argument",
            Self::ClockAhead { .. } | Self::ClockUnwitnessed => "clock",
            Self::IdempotencyKeyReused => "idempotency_key_reused",
            Self::AlreadyDone { .. } => "already_done",
            Self::TooManyIdempotencyKeys => "rate_limited",
            Self::JoinRefused => "forbidden",
            Self::Revoked => "unauthenticated",
            Self::Superseded(what) => what,
            Self::QuotaExceeded(_) => "quota_exceeded",
            Self::OtherMaterial => "cryptographic_failure",
            Self::UnsupportedForKey(_) => "unsupported_for_key",
        }
    }
}
