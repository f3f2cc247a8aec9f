//! Join tokens, and the nodes that ask with them.

use model_types::{MemberRole, NodeId, Time, TokenId};
use serde::{Deserialize, Serialize};
use trust::{Statement, name_fits};

/// The first format that knows replacements, challenges and grants.
pub const ENROLMENT_FORMAT: u16 = 3;

/// Lets a node ask to join. It admits nobody: an operator's signature does.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JoinToken {
    pub id: TokenId,
    pub digest: [u8; 32],
    /// The only name that may use it.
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
    /// Whether a node of this name and zone may ask with it now.
    pub fn lets_ask(&self, name: &str, zone: Option<&str>, now: Time) -> bool {
        self.expires_at > now
            && self.uses_left > 0
            && name_fits(self.name.as_deref(), self.name_pattern.as_deref(), name)
            && self.zone.as_deref().is_none_or(|only| zone == Some(only))
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum JoinStatus {
    AwaitingApproval,
    Approved,
}

/// A node that asked to join with a valid token.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Join {
    pub node: NodeId,
    pub token: TokenId,
    pub statement: Statement,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    pub role: MemberRole,
    pub status: JoinStatus,
    pub requested_at: Time,
}

/// What is known of a join beside its [`Join`].
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Enrolment {
    /// Removed in the moment in which this node is admitted.
    pub replaces: Option<NodeId>,
    /// Its enrolment key unwrapped what this member wrapped to it.
    pub proved_to: NodeId,
    pub proved_at: Time,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_lets_ask_within_its_bounds() {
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
        assert!(token.lets_ask("kms-0", Some("a"), Time(9)));
        assert!(!token.lets_ask("kms-0", Some("a"), Time(10)), "it is over");
        assert!(!token.lets_ask("n1", Some("a"), Time(9)), "another name");
        assert!(!token.lets_ask("kms-0", Some("b"), Time(9)), "another zone");
        assert!(!token.lets_ask("kms-0", None, Time(9)), "no zone");
        let used = JoinToken { uses_left: 0, ..token };
        assert!(!used.lets_ask("kms-0", Some("a"), Time(9)), "it is used up");
    }
}
