//! Commands for joining nodes to the cluster.

use model_types::{MemberRole, NodeId, Span, TokenId};
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, Signature};

use super::state::{Join, JoinToken};
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// A change to join tokens or join requests.
    JoinChange(change) {
        CreateJoinToken -> JoinToken, since if change.role == MemberRole::Arbiter { 6 } else { 1 },
            reserve true, text true, sensitive [];
        RequestJoin -> Join, since 1, reserve true, text true, sensitive [];
        ApplyToJoin -> Join, since 3, reserve true, text true, sensitive [];
        ApproveJoin -> Member, since 1, reserve true, text true, sensitive [];
        GrantJoins -> (), since 3, reserve true, text true, sensitive [];
        AdmitGranted -> Member, since 3, reserve true, text true, sensitive [];
        RevokeJoinToken -> (), since 3, reserve true, text false, sensitive [];
    }
}

/// Creates a token with which new nodes can request to join the cluster.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct CreateJoinToken {
    pub id: TokenId,
    pub digest: [u8; 32],
    pub name: Option<String>,
    pub name_pattern: Option<String>,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub uses: u32,
    pub ttl: Span,
}

/// A node's request to join the cluster, in the legacy form used before state format 3. Applying it
/// returns the id assigned to the node.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RequestJoin {
    pub token: TokenId,
    pub digest: [u8; 32],
    pub name: String,
    pub enrolment: Vec<u8>,
    pub identity: Vec<u8>,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
}

/// Records a node's request to join the cluster, possibly replacing an existing member. The leader
/// has already verified, with a challenge, that the node's HSM holds its private key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ApplyToJoin(pub JoinApplication);

/// The join request of a node whose HSM has passed the leader's proof-of-possession challenge.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct JoinApplication {
    pub token: TokenId,
    /// The digest of the join token's secret. The request is rejected unless it matches.
    pub digest: [u8; 32],
    pub name: String,
    pub enrolment: Vec<u8>,
    pub identity: Vec<u8>,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The member that the joining node replaces. Both must have the same name.
    pub replaces: Option<NodeId>,
    /// The leader that verified the challenge response of the joining node's HSM.
    pub proved_to: NodeId,
}

/// Approves a pending join request with the operators' signatures.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ApproveJoin {
    pub node: NodeId,
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Attaches an operator-signed grant to a join token, so that the token's holder can admit nodes
/// without further approval.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct GrantJoins {
    pub token: TokenId,
    pub grant: AdmissionGrant,
}

/// Admits a joining node without new operator signatures. The admission is signed with a delegated
/// key, which the operators approved in advance in an admission grant.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdmitGranted {
    pub node: NodeId,
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Revokes a join token, together with any advance approval (admission grant) that operators
/// attached to it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeJoinToken {
    pub id: TokenId,
}
