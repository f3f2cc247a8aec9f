//! The records of join tokens and join requests.

use model_types::{MemberRole, NodeId, Time, TokenId};
use serde::{Deserialize, Serialize};
use trust::{MemberStatement, is_name_allowed};

/// The first version of the state format in which a joining node can replace a member, must prove
/// possession of its HSM key, and can be approved by operators in advance.
pub const ENROLMENT_FORMAT: u16 = 3;

/// Allows a node to submit a join request. Admission still requires the operators' signatures.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JoinToken {
    pub id: TokenId,
    pub digest: [u8; 32],
    /// If set, only a node with this name may use the token.
    pub name: Option<String>,
    /// A name pattern in which `*` stands for any run of characters.
    pub name_pattern: Option<String>,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub uses_left: u32,
    pub created_at: Time,
    pub expires_at: Time,
}

impl JoinToken {
    /// Whether the token currently allows a join request from a node with this name and zone.
    pub fn allows_request(&self, name: &str, zone: Option<&str>, now: Time) -> bool {
        self.expires_at > now
            && self.uses_left > 0
            && is_name_allowed(self.name.as_deref(), self.name_pattern.as_deref(), name)
            && self.zone.as_deref().is_none_or(|only| zone == Some(only))
    }
}

/// Whether a node's join request has been approved.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum JoinStatus {
    AwaitingApproval,
    Approved,
}

/// A pending or approved join request.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Join {
    pub node: NodeId,
    pub token: TokenId,
    pub statement: MemberStatement,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub status: JoinStatus,
    pub requested_at: Time,
}

/// Additional details of a [`Join`], stored since state format 3.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Enrolment {
    /// The member that is removed when this node is admitted.
    pub replaces: Option<NodeId>,
    /// The member that verified that the joining node's HSM holds its enrolment key (the RSA key to
    /// which KEKs are wrapped), by having it unwrap a challenge.
    pub proved_to: NodeId,
    pub proved_at: Time,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_token_enforces_its_limits() {
        let token = JoinToken {
            id: TokenId([1; 16]),
            digest: [2; 32],
            name: None,
            name_pattern: Some("kms-*".into()),
            zone: Some("a".into()),
            role: MemberRole::Voter,
            uses_left: 1,
            created_at: Time(0),
            expires_at: Time(10),
        };
        assert!(token.allows_request("kms-0", Some("a"), Time(9)));
        assert!(!token.allows_request("kms-0", Some("a"), Time(10)), "expired");
        assert!(!token.allows_request("n1", Some("a"), Time(9)), "another name");
        assert!(!token.allows_request("kms-0", Some("b"), Time(9)), "another zone");
        assert!(!token.allows_request("kms-0", None, Time(9)), "no zone");
        let used = JoinToken { uses_left: 0, ..token };
        assert!(!used.allows_request("kms-0", Some("a"), Time(9)), "it is used up");
    }
}
