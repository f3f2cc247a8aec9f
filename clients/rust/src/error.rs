//! The client's error type.

use wire::{Code, Problem};

/// An error from an API call.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The cluster rejected the request.
    #[error("{0}")]
    Problem(Box<Problem>),
    /// No node answered within the deadline.
    #[error("no node answered: {}{}", .tried.join("; "), if *.maybe_done { " (the change may have happened)" } else { "" })]
    Unreachable {
        /// The last failure of each address.
        tried: Vec<String>,
        /// Whether some attempt was sent but got no response, in which case the cluster may have
        /// applied the request.
        maybe_done: bool,
    },
    /// The response does not conform to the API.
    #[error("unexpected answer from {address}: {what}")]
    Protocol { address: String, what: String },
    /// The request was not sent, for example because of an unreadable file or an invalid address.
    #[error("{0}")]
    Local(String),
}

impl Error {
    /// The problem code, when the cluster refused the request.
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Problem(problem) => Some(problem.code),
            Self::Unreachable { .. } | Self::Protocol { .. } | Self::Local(_) => None,
        }
    }

    /// Returns whether the failed request certainly had no effect on the cluster.
    pub fn is_definite(&self) -> bool {
        match self {
            Self::Problem(problem) => {
                !matches!(problem.code, Code::OutcomeUnknown | Code::Internal | Code::AlreadyDone)
            }
            Self::Unreachable { maybe_done, .. } => !maybe_done,
            Self::Protocol { .. } => false,
            Self::Local(_) => true,
        }
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self::Problem(Box::new(problem))
    }
}
