//! A member of the cluster.

use model_types::{MemberRole, NodeId, Time};
use serde::{Deserialize, Serialize};
use trust::{Pinned, Refused, Signature, Statement};

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum Standing {
    Admitted,
    /// Takes part, but does not lead.
    Cordoned,
    /// Gone for good; its id is not used again.
    Removed,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Member {
    pub node: NodeId,
    pub name: String,
    /// The signed bytes of a [`Statement`].
    pub statement: Vec<u8>,
    pub signatures: Vec<Signature>,
    pub api_address: String,
    pub peer_address: String,
    pub zone: Option<String>,
    /// What it is meant to be; consensus follows.
    pub role: MemberRole,
    pub standing: Standing,
    pub joined_at: Time,
}

impl Member {
    /// The statement about it, if enough of the operators signed exactly these bytes.
    pub fn verified(&self, pinned: &Pinned) -> Result<Statement, Refused> {
        let statement = pinned.verify_member(self.node, &self.statement, &self.signatures)?;
        if statement.name == self.name {
            return Ok(statement);
        }
        Err(Refused::OtherName { expected: self.name.clone(), found: statement.name })
    }
}
