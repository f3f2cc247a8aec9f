//! How messages, tables and pages refer to a node.

use std::fmt;

use crate::NodeId;

/// Displays a node as `kms-3 (id 2)`, or as `node 2` if its name is unknown.
///
/// Ids are assigned in the order of joining, so an id alone is easily mistaken for a host's number.
/// A name alone is ambiguous too, because a replacement takes over the name of a removed node.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct NodeLabel {
    pub id: NodeId,
    pub name: Option<String>,
}

impl NodeLabel {
    /// The label of a node whose name is known.
    pub fn named(id: u64, name: &str) -> Self {
        Self { id: NodeId(id), name: Some(name.to_owned()) }
    }
}

impl fmt::Display for NodeLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name} (id {})", self.id),
            None => write!(f, "node {}", self.id),
        }
    }
}
