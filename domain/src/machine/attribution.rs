//! What the audit log says of a request besides its caller and its outcome.

use std::collections::BTreeSet;
use std::net::IpAddr;

use audit::Leaf;
use serde::{Deserialize, Serialize};
use terms::{Action, NodeId, TokenRole};

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Attribution {
    pub action: Action,
    pub attempt: u16,
    pub request_id: String,
    /// The node that received the request.
    pub edge: NodeId,
    pub source: Option<IpAddr>,
    /// Tags, mostly: making them takes a key, which `apply` does not have.
    pub details: Vec<(String, String)>,
}

impl Attribution {
    pub(crate) fn fill(&self, leaf: &mut Leaf) {
        self.action.recorded().clone_into(&mut leaf.action);
        leaf.request_id.clone_from(&self.request_id);
        (leaf.stamp.attempt, leaf.edge, leaf.source) = (self.attempt, self.edge.0, self.source);
        leaf.details.extend_from_slice(&self.details);
    }
}

pub(crate) fn role_bits(roles: &BTreeSet<TokenRole>) -> u8 {
    let bit = |role: &TokenRole| audit::ROLES.iter().position(|name| *name == role.as_str());
    roles.iter().filter_map(bit).map(|bit| 1 << bit).sum()
}
