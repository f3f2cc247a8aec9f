//! Commands for joining nodes to the cluster.

use model_types::{MemberRole, NodeId, Span, TokenId};
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, Signature};

use super::state::{Join, JoinToken};
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// A change to join tokens or join requests.
    JoinChange {
        CreateJoinToken -> JoinToken,
        RequestJoin -> Join,
        ApplyToJoin -> Join,
        ApproveJoin -> Member,
        GrantJoins -> (),
        AdmitGranted -> Member,
        RevokeJoinToken -> (),
    }
}

impl JoinChange {
    /// Returns the oldest state format version that supports this change.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::CreateJoinToken(_) | Self::RequestJoin(_) | Self::ApproveJoin(_) => 1,
            Self::ApplyToJoin(_)
            | Self::GrantJoins(_)
            | Self::AdmitGranted(_)
            | Self::RevokeJoinToken(_) => 3,
        }
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        match self {
            Self::CreateJoinToken(_)
            | Self::RequestJoin(_)
            | Self::ApplyToJoin(_)
            | Self::ApproveJoin(_)
            | Self::GrantJoins(_)
            | Self::AdmitGranted(_)
            | Self::RevokeJoinToken(_) => true,
        }
    }

    /// Whether this change stores caller-supplied text, so that its record size must be checked.
    pub(crate) fn stores_caller_text(&self) -> bool {
        match self {
            Self::CreateJoinToken(_)
            | Self::RequestJoin(_)
            | Self::ApplyToJoin(_)
            | Self::ApproveJoin(_)
            | Self::GrantJoins(_)
            | Self::AdmitGranted(_) => true,
            Self::RevokeJoinToken(_) => false,
        }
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

/// A legacy join request, used before state format 3. The receipt contains the node's new id.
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

/// Records the join request of a node whose HSM has passed the leader's challenge. The node may
/// replace an existing member.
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

/// Approves a join request with a signature by an admission grant's key instead of the operators'
/// keys.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdmitGranted {
    pub node: NodeId,
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Revokes a join token and its admission grant.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeJoinToken {
    pub id: TokenId,
}
