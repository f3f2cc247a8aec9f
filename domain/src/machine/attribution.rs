//! What the audit log says of a request besides its caller and its outcome.

use std::collections::BTreeSet;
use std::net::IpAddr;

use audit::{LeafOf, Text};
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
    pub(crate) fn fill<'t>(&'t self, leaf: &mut LeafOf<impl Text<'t>>) {
        (leaf.action, leaf.request_id) =
            (self.action.recorded().into(), self.request_id.as_str().into());
        (leaf.stamp.attempt, leaf.edge, leaf.source) = (self.attempt, self.edge.0, self.source);
        leaf.details.extend(
            self.details.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())),
        );
    }
}

pub(crate) fn role_bits(roles: &BTreeSet<TokenRole>) -> u8 {
    let bit = |role: &TokenRole| audit::ROLES.iter().position(|name| *name == role.as_str());
    roles.iter().filter_map(bit).map(|bit| 1 << bit).sum()
}
