//! What a node that wants to join and a member say to each other.

use model::Member;
use model_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, Operators, OperatorsLink, Statement};

use super::challenge::Challenge;
use super::delegation::SignedDelegation;
use super::greeting::{Greeted, Greeting};
use super::location::ProcessId;

#[derive(Deserialize, Serialize)]
pub(crate) enum JoinRequest {
    /// Who are you? Asked before anything is shown.
    Who,
    Ask(Box<Ask>),
    /// A member that the server's state does not know yet brings its signed statement, and others'.
    Introduce(Vec<Member>),
    /// In which format is the state? Programs before format 2 do not know the question.
    Format,
    /// As of format 3: whoever asks for the first time is given a challenge.
    Apply(Box<Apply>),
    Prove(Box<Proof>),
    /// The joiner's own statement, signed with the key of its token's grant.
    Vouch(Box<Vouched>),
    /// How did the operators change? Asked in format 3 and later.
    Operators,
    /// Before `Introduce`, by a member whom others signed for than those the server knows.
    Follow(Vec<OperatorsLink>),
    /// How far are you? Among those of one installation. Programs before format 4 do not know it.
    Greet(Box<Greeting>),
    /// Which key stands for you while your slot is away? By a member who tells the same of itself. Programs
    /// before format 4 do not know it.
    Delegate(Option<Box<SignedDelegation>>),
    /// Which process are you? Programs before format 4 do not know it.
    Process,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum JoinAnswer {
    /// The server, as the operators signed for it.
    Presence {
        operators: Operators,
        member: Box<Member>,
    },
    Pending {
        statement: Statement,
    },
    Admitted(Box<Admission>),
    Introduced,
    /// For good.
    Refused(String),
    /// For now.
    Unavailable(String),
    Format {
        current: u16,
    },
    /// Nobody is shown to an operator before its slot answered.
    Challenge(Box<Challenge>),
    /// As `Pending`, under a grant: whoever has its key may sign.
    Grantable {
        statement: Statement,
        grant: AdmissionGrant,
    },
    Operators {
        links: Vec<OperatorsLink>,
    },
    Greeted(Box<Greeted>),
    Delegate(Option<Box<SignedDelegation>>),
    Process(Option<ProcessId>),
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Ask {
    /// Without the private half of a grant's key, which is the joiner's alone.
    pub(crate) token: String,
    pub(crate) name: String,
    pub(crate) enrolment: Vec<u8>,
    pub(crate) identity: Vec<u8>,
    pub(crate) api_address: String,
    pub(crate) peer_address: String,
    pub(crate) zone: Option<String>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Apply {
    pub(crate) ask: Ask,
    /// A member of this name whose slot is lost goes when this node comes.
    pub(crate) replace: bool,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Proof {
    pub(crate) apply: Apply,
    pub(crate) challenge: [u8; 16],
    pub(crate) sealed: Vec<u8>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Vouched {
    pub(crate) apply: Apply,
    pub(crate) signature: Vec<u8>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Admission {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) members: Vec<Member>,
    pub(crate) authority_pem: String,
}
