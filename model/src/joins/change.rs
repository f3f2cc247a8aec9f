//! How nodes come to be let in.

use model_types::{MemberRole, NodeId, Span, TokenId};
use serde::{Deserialize, Serialize};
use trust::{AdmissionGrant, Signature};

use super::state::{Join, JoinToken};
use crate::machine::changes;
use crate::members::Member;

changes! {
    /// How nodes come to be let in.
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
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        match self {
            Self::CreateJoinToken(_) | Self::RequestJoin(_) | Self::ApproveJoin(_) => 1,
            Self::ApplyToJoin(_)
            | Self::GrantJoins(_)
            | Self::AdmitGranted(_)
            | Self::RevokeJoinToken(_) => 3,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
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

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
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

/// A node asks to join, as it did before format 3. It is told its id by the receipt.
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

/// A node asks to join, after its slot answered a challenge; it may take a member's place.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ApplyToJoin(pub Application);

/// A node asks to join, and its slot answered the leader's challenge.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Application {
    pub token: TokenId,
    /// Of the token's text: whoever does not know it asks in vain.
    pub digest: [u8; 32],
    pub name: String,
    pub enrolment: Vec<u8>,
    pub identity: Vec<u8>,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The member whose place it takes, and whose name it has.
    pub replaces: Option<NodeId>,
    /// The leader whose challenge the slot answered.
    pub proved_to: NodeId,
}

/// Operators signed for a node that asked.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct ApproveJoin {
    pub node: NodeId,
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// The holder of a join token's key may admit with it.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct GrantJoins {
    pub token: TokenId,
    pub grant: AdmissionGrant,
}

/// As `ApproveJoin`, signed with the key of the token's grant.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdmitGranted {
    pub node: NodeId,
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
}

/// Nobody asks with it from here on, and its grant admits nobody.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RevokeJoinToken {
    pub id: TokenId,
}
