//! Parses and displays references to nodes, by id or by name.

use std::fmt;
use std::str::FromStr;

use client::Client;
use wire::{ClusterStatus, NodeId, NodeStatus};

use crate::CliError;

/// A command-line argument that identifies a node by id or by name. A number is always treated as
/// an id, even if some node has that number as its name.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum NodeArgument {
    Id(NodeId),
    Name(String),
}

#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum InvalidNodeArgument {
    #[error("must be the name or the id of a node")]
    Empty,
    #[error("a node id must be at most {}", NodeId::MAX)]
    TooLarge,
}

impl FromStr for NodeArgument {
    type Err = InvalidNodeArgument;

    fn from_str(text: &str) -> Result<Self, InvalidNodeArgument> {
        if text.is_empty() {
            return Err(InvalidNodeArgument::Empty);
        }
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return text.parse().map(Self::Id).map_err(|_| InvalidNodeArgument::TooLarge);
        }
        Ok(Self::Name(text.to_owned()))
    }
}

impl fmt::Display for NodeArgument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "node {id}"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl NodeArgument {
    /// Resolves the node's id. Only a name requires a request to the cluster.
    pub(crate) async fn id(&self, client: &Client) -> Result<NodeId, CliError> {
        match self {
            Self::Id(id) => Ok(*id),
            Self::Name(_) => self.resolve_in(&client.cluster().await?),
        }
    }

    /// Resolves the node's id from a cluster status. Also finds removed nodes whose HSM was
    /// reported lost.
    pub(crate) fn resolve_in(&self, cluster: &ClusterStatus) -> Result<NodeId, CliError> {
        let name = match self {
            Self::Id(id) => return Ok(*id),
            Self::Name(name) => name,
        };
        let members = cluster.nodes.iter().map(|node| (node.id, &node.name));
        let lost = cluster.exposures.iter().map(|lost| (lost.node, &lost.name));
        let result = members.clone().chain(lost).find(|(_, known)| *known == name);
        result.map(|(id, _)| id).ok_or_else(|| {
            let known: Vec<_> = members.map(|(id, name)| format!("{name} (id {id})")).collect();
            CliError::local(format_args!("there is no node {name}, only {}", known.join(", ")))
        })
    }
}

/// Formats a node's name, id, address and zone.
pub(crate) fn describe_node(node: &NodeStatus) -> String {
    let NodeStatus { id, name, address, zone, .. } = node;
    let zone = zone.as_ref().map(|zone| format!(", zone {zone}")).unwrap_or_default();
    let address = if node.arbiter { "arbiter" } else { address };
    format!("{name} (id {id}, {address}{zone})")
}

/// Formats a list of node ids, with names for those that are still members.
pub(crate) fn list(nodes: &[NodeId], cluster: &ClusterStatus) -> String {
    let name = |id: &NodeId| match cluster.nodes.iter().find(|node| node.id == *id) {
        Some(node) => format!("{} (id {id})", node.name),
        None => format!("node {id}"),
    };
    nodes.iter().map(name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    #[test]
    fn digits_are_an_id_and_everything_else_is_a_name() {
        for (text, expected) in [
            ("2", Ok(NodeArgument::Id(2))),
            ("02", Ok(NodeArgument::Id(2))),
            ("kms-3", Ok(NodeArgument::Name("kms-3".to_owned()))),
            ("2a", Ok(NodeArgument::Name("2a".to_owned()))),
            ("", Err(InvalidNodeArgument::Empty)),
            ("18446744073709551616", Err(InvalidNodeArgument::TooLarge)),
        ] {
            assert_eq!(text.parse::<NodeArgument>(), expected);
        }
    }

    #[test]
    fn a_node_is_found_by_its_name() {
        let mut cluster = cluster();
        cluster.nodes[0].name = "2".to_owned();
        let find = |text: &str| text.parse::<NodeArgument>().unwrap().resolve_in(&cluster);
        assert_eq!(find("kms-3").unwrap(), 2);
        assert_eq!(find("2").unwrap(), 2, "digits are an id, whatever the nodes are called");
        assert_eq!(find("99").unwrap(), 99, "an unknown id is left to the server to reject");
        let error = find("kms-9").unwrap_err().to_string();
        assert!(error.contains("no node kms-9") && error.contains("kms-3 (id 2)"), "{error}");
    }

    #[test]
    fn description_identifies_the_node() {
        let described = describe_node(&cluster().nodes[1]);
        assert_eq!(described, "kms-3 (id 2, https://kms-3:8443, zone b)");
    }
}
