//! The reasons for which the state machine rejects a command.

mod detail;

use model_types::{Epoch, Revision, Time, TokenId, Version};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use self::detail::{EntityKind, RejectDetail};
pub(crate) use self::detail::{GROUP_BINDINGS_QUOTA, Noun, VERSIONS_QUOTA};
use crate::keys::KeyState;

/// Why a command was rejected. Variant indexes are stored, so add new variants at the end.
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
    /// The key material is wrapped under a KEK epoch that is no longer active. The proposer must
    /// wrap it again.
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
    /// The command was already applied, but its response contained a secret and cannot be replayed.
    #[error("that was done already, as {id}")]
    AlreadyDone { id: TokenId },
    #[error("too many idempotency keys are live for this principal")]
    TooManyIdempotencyKeys,
    #[error("the join token is unknown, expired, used up or not for this node")]
    JoinRefused,
    /// The caller's credential was revoked between authorization and commit.
    #[error("the credential is no longer valid")]
    Revoked,
    #[error("that needs format {needed} of the state, which is at format {current}")]
    NeedsFormat { needed: u16, current: u16 },
    #[error("the material does not match the key, or the import key was already used")]
    OtherMaterial,
    #[error("{0}")]
    UnsupportedForKey(String),
    /// State that the authorization depended on has changed, so the request must be authorized
    /// again. The string names the kind of record.
    #[error("the {0} changed while the request was being processed")]
    Superseded(String),
    #[error("{0}")]
    QuotaExceeded(String),
    #[error("the key material is not backed up yet")]
    NotBackedUp,
    #[error("the key has reached a usage limit")]
    LimitReached,
}

impl Reject {
    pub fn no_audit_log() -> Self {
        Self::NotFound("the audit log, which requires state format 4,".into())
    }

    pub fn access_control_unavailable() -> Self {
        Self::NotFound("this access control feature, which requires state format 4,".into())
    }

    /// Fails if an expected revision is given and differs from the current one. A missing record
    /// has revision 0.
    pub(crate) fn check_revision(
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

    pub fn imported_key_rotation() -> Self {
        let message = "an imported key cannot be rotated by the cluster: import with `new_version`";
        Self::UnsupportedForKey(message.into())
    }

    /// The rejection of any other way to give a linked key a version.
    pub fn linked_key_rotation() -> Self {
        let message = "the cluster cannot create material for a linked key: link an object with \
                       `key link --new-version`, or with `--token` for a CA";
        Self::UnsupportedForKey(message.into())
    }

    /// The rejection of a linked version for a key that holds its own material.
    pub fn link_to_unlinked_key() -> Self {
        let message = "only a key whose `origin` is linked can get a linked version";
        Self::UnsupportedForKey(message.into())
    }

    /// Returns the outcome that the audit log records for this rejection. It is `Superseded` if the
    /// command conflicted with a concurrent change and will be retried.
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

    /// Returns the reason code to record in the audit leaf.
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
            Self::Superseded(kind) => kind,
            Self::QuotaExceeded(_) => "quota_exceeded",
            Self::NotBackedUp => "not_backed_up",
            Self::LimitReached => "limit_reached",
            Self::OtherMaterial => "cryptographic_failure",
            Self::UnsupportedForKey(_) => "unsupported_for_key",
        }
    }
}
