//! Why a request has no answer.

use pipeline::Error;

use crate::older::Whole;

#[derive(Clone, Debug, PartialEq)]
pub enum Refusal {
    /// By the node that decides. That no node leads, and that the outcome is unknown, are errors too.
    Failed(Error),
    /// The caller wanted to be told where the leader answers.
    Elsewhere { address: String },
    /// The leader runs an older program, which does not know this request.
    NotServed,
    /// The credential was refused, like too many others from its address.
    TooManyFailures,
    /// The whole answer of a leader whose program is older than format 4, as its door encoded it.
    Whole(Whole),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}
