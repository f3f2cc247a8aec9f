//! Why a request has no answer.

use pipeline::Error;

use crate::forwarding::legacy::LegacyResponse;

#[derive(Clone, Debug, PartialEq)]
pub enum GatewayError {
    /// By the node that decides. That no node leads, and that the outcome is unknown, are errors too.
    Service(Error),
    /// The caller wanted to be told where the leader answers.
    Redirect { address: String },
    /// The leader runs an older program, which does not know this request.
    NotServed,
    /// The credential was refused, like too many others from its address.
    TooManyFailures,
    /// The whole answer of a leader whose program is older than format 4, as its door encoded it.
    LegacyResponse(LegacyResponse),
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

impl From<Error> for GatewayError {
    fn from(error: Error) -> Self {
        Self::Service(error)
    }
}
