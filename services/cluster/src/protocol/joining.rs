//! The messages between a joining node and a cluster member.

use model::Member;
use model_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, MemberStatement, Operators, OperatorsLink};

use super::challenge::Challenge;
use super::delegation::SignedDelegation;
use super::greeting::{Greeting, GreetingResponse};
use super::location::ProcessId;

#[derive(Deserialize, Serialize)]
pub(crate) enum JoinRequest {
    /// Requests the server's signed member record. The joining node verifies it before it sends its
    /// token.
    Identify,
    /// Always refused. It keeps its place, because variants are encoded by position.
    Ask(Box<JoinDetails>),
    /// Signed member records, sent by a member that the server does not know yet.
    Introduce(Vec<Member>),
    /// Requests the cluster's state format.
    Format,
    /// Asks to join. The cluster first responds with a challenge
    /// that tests whether the node's HSM can import a KEK.
    Apply(Box<ApplyRequest>),
    Prove(Box<ChallengeResponse>),
    /// Completes a join without manual approval. The joining node signs its own admission, with a
    /// key from its join token that operators authorized in advance.
    Vouch(Box<GrantSignature>),
    /// Requests the history of operator key changes.
    Operators,
    /// Operator key changes that the server may have missed. Sent before `Introduce`, so that the
    /// server can verify the member records.
    OperatorChanges(Vec<OperatorsLink>),
    /// Asks whether the receiver belongs, or ever belonged, to a cluster. Used for automatic
    /// bootstrap.
    Greet(Box<Greeting>),
    /// Exchanges the fallback public keys with which two members authenticate during an HSM outage.
    Delegate(Option<Box<SignedDelegation>>),
    /// Requests the receiver's random process ID.
    Process,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum JoinResponse {
    /// The operator keys and the server's operator-signed member record.
    Identity {
        operators: Operators,
        member: Box<Member>,
    },
    Pending {
        statement: MemberStatement,
    },
    Admitted(Box<Admission>),
    Introduced,
    /// The request was rejected permanently.
    Refused(String),
    /// The request failed temporarily and may be retried.
    Unavailable(String),
    Format {
        current: u16,
    },
    /// A challenge that the joining node's HSM must answer before operators see the join request.
    Challenge(Box<Challenge>),
    /// The join is waiting for approval, but needs no operator: the node may sign its own admission
    /// with the key that operators authorized for its join token.
    Grantable {
        statement: MemberStatement,
        grant: AdmissionGrant,
    },
    Operators {
        links: Vec<OperatorsLink>,
    },
    Greeted(Box<GreetingResponse>),
    Delegate(Option<Box<SignedDelegation>>),
    Process(Option<ProcessId>),
}

#[derive(Deserialize, Serialize)]
pub(crate) struct JoinDetails {
    /// The join token. A pre-approved token ends with a private signing key, which is omitted here
    /// and never leaves the joining node.
    pub(crate) token: String,
    pub(crate) name: String,
    pub(crate) enrolment: Vec<u8>,
    pub(crate) identity: Vec<u8>,
    pub(crate) api_address: String,
    pub(crate) peer_address: String,
    pub(crate) zone: Option<String>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct ApplyRequest {
    pub(crate) ask: JoinDetails,
    /// Whether to replace the existing member with the same name, whose HSM was lost.
    pub(crate) replace: bool,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct ChallengeResponse {
    pub(crate) apply: ApplyRequest,
    pub(crate) challenge: [u8; 16],
    pub(crate) sealed: Vec<u8>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct GrantSignature {
    pub(crate) apply: ApplyRequest,
    pub(crate) signature: Vec<u8>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Admission {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) members: Vec<Member>,
    pub(crate) authority_pem: String,
}
