//! Errors from checking a request and sending it to the leader.

use pipeline::Error;

/// The text with which every protocol reports [`GatewayError::NotMigrated`].
pub const NOT_MIGRATED: &str = "this node serves nothing until the cluster has migrated from an \
    older release: use another node, and see this node's log";

/// Why the gateway returned no typed response. Each protocol maps this to its own errors.
#[derive(Clone, Debug, PartialEq)]
pub enum GatewayError {
    /// An error from the request pipeline or a service, including "no leader" and "outcome
    /// unknown".
    Service(Error),
    /// The caller asked for a redirect instead of forwarding. `address` is the leader's API
    /// address.
    Redirect { address: String },
    /// The leader runs an older release that does not support this request.
    UnsupportedByLeader,
    /// The cluster's state is from an older release, and is not migrated yet.
    NotMigrated,
    /// The credential was rejected, and its source address has too many failed logins.
    TooManyFailures,
    /// The action requires authentication, but the request has no credential.
    MissingCredential,
    /// The request body was not accepted.
    Body(BodyError),
}

/// Why a request body was not accepted.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum BodyError {
    /// The body exceeds the limit of its operation.
    TooLarge { max_bytes: usize },
    /// The memory budget that all unauthenticated clients share is used up.
    BudgetExhausted,
    /// The stream ended or failed before the body was complete.
    Incomplete,
    /// The body did not arrive before the deadline.
    TimedOut,
}

impl GatewayError {
    /// Names the error in logs and spans. Unlike a message, this cannot contain the caller's data.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Service(error) => service_error_code(error),
            Self::Redirect { .. } => "redirect",
            Self::UnsupportedByLeader => "unsupported_by_leader",
            Self::NotMigrated => "no_leader",
            Self::TooManyFailures => "rate_limited",
            Self::MissingCredential => "unauthenticated",
            Self::Body(_) => "body_not_received",
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the audit log has names for the others")]
pub(crate) fn service_error_code(error: &Error) -> &'static str {
    match error {
        Error::Unauthenticated => "unauthenticated",
        Error::NotLeader { .. } => "no_leader",
        Error::OutcomeUnknown => "outcome_unknown",
        _ => error.reason().unwrap_or("unavailable"),
    }
}

impl From<Error> for GatewayError {
    fn from(error: Error) -> Self {
        Self::Service(error)
    }
}
