//! A member of the cluster.

use model_types::{MemberRole, NodeId, Time};
use serde::{Deserialize, Serialize};
use trust::{MemberStatement, Signature, StatementError, TrustRoot};

/// The administrative status of a cluster member.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum MembershipState {
    Admitted,
    /// The member takes part in Raft but does not become leader.
    Cordoned,
    /// The member was removed permanently. Its node id is never reused.
    Removed,
}

/// A cluster member, with the operator-signed statement that admitted it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Member {
    pub node: NodeId,
    pub name: String,
    /// The signed bytes of a [`MemberStatement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// The member's intended role. The Raft membership is adjusted to match.
    pub role: MemberRole,
    pub standing: MembershipState,
    pub joined_at: Time,
}

impl Member {
    /// Whether the member votes without holding the KEK.
    pub fn is_arbiter(&self) -> bool {
        self.role == MemberRole::Arbiter
    }

    /// Whether the member holds the KEK without voting.
    pub fn is_standby(&self) -> bool {
        self.role == MemberRole::Learner
    }

    /// Whether the member is meant to vote, and has not been removed.
    pub fn has_vote(&self) -> bool {
        !self.is_standby() && self.standing != MembershipState::Removed
    }

    /// Verifies the operators' signatures on the member's admission statement, and returns the
    /// statement.
    pub fn verified(&self, trust_root: &TrustRoot) -> Result<MemberStatement, StatementError> {
        let statement = trust_root.verify_member(self.node, &self.statement, &self.signatures)?;
        if statement.is_arbiter() != self.is_arbiter() {
            return Err(StatementError::RoleMismatch(self.role));
        }
        if statement.name == self.name {
            return Ok(statement);
        }
        Err(StatementError::NameMismatch { expected: self.name.clone(), found: statement.name })
    }
}
