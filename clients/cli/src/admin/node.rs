//! Resolves node arguments to ids, and node ids to names.

use std::str::FromStr;
use std::time::Duration;

use client::{Client, Error, Head};
use model_types::NodeLabel;
use wire::{ClusterStatus, NamedNode, NodeId, NodeStatus};

use crate::CliError;
use crate::display::output::notice;

/// Names that are only displayed must not hold up a command for long.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// A command-line argument that identifies a node by id or by name. A number is always an id, so a
/// name that has only digits is written as `name:2`.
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
        let name = text.strip_prefix("name:").unwrap_or(text);
        if name.is_empty() {
            return Err(InvalidNodeArgument::Empty);
        }
        if is_number(text) {
            return text.parse().map(Self::Id).map_err(|_| InvalidNodeArgument::TooLarge);
        }
        Ok(Self::Name(name.to_owned()))
    }
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The nodes that a command can act on.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum NodeScope {
    Members,
    /// A name means the current member if there is one, and otherwise a removed node.
    MembersOrRemoved,
    /// A name means a removed node if there is one, and otherwise the current member.
    PreferRemoved,
}

impl NodeArgument {
    /// Finds the node, and warns if the user may have meant another one.
    pub(crate) async fn resolve(
        &self,
        client: &Client,
        scope: NodeScope,
    ) -> Result<NodeLabel, CliError> {
        let directory = match self {
            Self::Id(_) => NodeDirectory::for_display(client).await,
            Self::Name(_) => NodeDirectory::fetch(client).await?,
        };
        let id = directory.find(self, scope).map_err(CliError::local)?;
        directory.ambiguity(self, scope, id).into_iter().for_each(notice);
        Ok(directory.label(id))
    }
}

/// The names of the cluster's nodes.
#[derive(Debug, Default)]
pub(crate) struct NodeDirectory(Vec<NamedNode>);

impl From<&ClusterStatus> for NodeDirectory {
    /// Of the removed nodes, a status names only those whose HSM was reported lost.
    fn from(cluster: &ClusterStatus) -> Self {
        let named = |id, name: &str, removed| NamedNode { id, name: name.to_owned(), removed };
        let members = cluster.nodes.iter().map(|node| named(node.id, &node.name, false));
        let lost = cluster.exposures.iter().map(|lost| named(lost.node, &lost.name, true));
        Self(members.chain(lost).collect())
    }
}

impl NodeDirectory {
    async fn fetch(client: &Client) -> Result<Self, Error> {
        Ok(Self(client.node_names().await?.nodes))
    }

    /// Fetches the names. If that fails, nodes are shown by id.
    pub(crate) async fn for_display(client: &Client) -> Self {
        Self::fetch(&client.with_deadline(LOOKUP_TIMEOUT)).await.unwrap_or_default()
    }

    /// Like [`Self::for_display`], but sends no request if there are no `nodes` to show.
    pub(crate) async fn for_nodes(client: &Client, nodes: &[NodeId]) -> Self {
        if nodes.is_empty() { Self::default() } else { Self::for_display(client).await }
    }

    pub(crate) fn label(&self, id: NodeId) -> NodeLabel {
        let name = self.0.iter().find(|node| node.id == id).map(|node| node.name.clone());
        NodeLabel { id: model_types::NodeId(id), name }
    }

    pub(crate) fn list(&self, nodes: &[NodeId]) -> String {
        nodes.iter().map(|id| self.label(*id).to_string()).collect::<Vec<_>>().join(", ")
    }

    fn ids(&self, matches: &dyn Fn(&NamedNode) -> bool) -> Vec<NodeId> {
        self.0.iter().filter(|node| matches(node)).map(|node| node.id).collect()
    }

    /// An unknown id is left for the server to reject.
    fn find(&self, argument: &NodeArgument, scope: NodeScope) -> Result<NodeId, String> {
        let name = match argument {
            NodeArgument::Id(id) => return Ok(*id),
            NodeArgument::Name(name) => name,
        };
        let current = self.ids(&|node| node.name == *name && !node.removed);
        let removed = self.ids(&|node| node.name == *name && node.removed);
        match (scope, &current[..], &removed[..]) {
            (_, [], []) => {
                let members = self.list(&self.ids(&|node| !node.removed));
                Err(format!("there is no node {name}, only {members}"))
            }
            (NodeScope::Members, [], _) => Err(format!("{name} was removed from the cluster")),
            (NodeScope::Members | NodeScope::MembersOrRemoved, [id], _)
            | (NodeScope::PreferRemoved, [id], [])
            | (NodeScope::MembersOrRemoved | NodeScope::PreferRemoved, _, [id]) => Ok(*id),
            _ => Err(format!(
                "several nodes had this name, so give the id of one: {}",
                self.list(&removed)
            )),
        }
    }

    /// Returns a warning if `argument` could also mean other nodes than `chosen`.
    fn ambiguity(
        &self,
        argument: &NodeArgument,
        scope: NodeScope,
        chosen: NodeId,
    ) -> Option<String> {
        let text = match argument {
            NodeArgument::Id(id) => id.to_string(),
            NodeArgument::Name(name) => name.clone(),
        };
        let is_in_scope = |node: &NamedNode| match scope {
            NodeScope::Members => !node.removed,
            NodeScope::MembersOrRemoved => true,
            NodeScope::PreferRemoved => node.removed,
        };
        let others = self.ids(&|node| node.name == text && node.id != chosen && is_in_scope(node));
        (!others.is_empty()).then(|| {
            format!(
                "warning: `{text}` selects {}; to select {}, give the id",
                self.label(chosen),
                self.list(&others)
            )
        })
    }
}

/// Formats a node as one word that commands accept: its name if that is known, or else its id.
pub(crate) fn as_argument(id: Option<NodeId>, name: Option<&str>) -> Option<String> {
    match name {
        Some(name) if is_number(name) || name.starts_with('-') => Some(format!("name:{name}")),
        Some(name) => Some(name.to_owned()),
        None => id.map(|id| id.to_string()),
    }
}

/// The node that sent a response.
pub(crate) fn responder(head: &Head) -> NodeLabel {
    let id = head.node.as_ref().and_then(|id| id.parse().ok()).unwrap_or_default();
    NodeLabel { id: model_types::NodeId(id), name: head.node_name.clone() }
}

/// Formats a node's name, id, address and zone.
pub(crate) fn describe_node(node: &NodeStatus) -> String {
    let NodeStatus { id, name, address, zone, .. } = node;
    let zone = zone.as_ref().map_or_default(|zone| format!(", zone {zone}"));
    let address = if node.arbiter { "arbiter" } else { address };
    format!("{name} (id {id}, {address}{zone})")
}

/// Formats a list of node ids with the names that a cluster status has for them.
pub(crate) fn list(nodes: &[NodeId], cluster: &ClusterStatus) -> String {
    NodeDirectory::from(cluster).list(nodes)
}

#[cfg(test)]
mod tests {
    use super::NodeScope::{Members, MembersOrRemoved, PreferRemoved};
    use super::*;
    use crate::testing::cluster;

    fn directory() -> NodeDirectory {
        let nodes = [
            (1, "2", false),
            (2, "kms-3", false),
            (3, "replaced", true),
            (4, "replaced", false),
            (5, "gone", true),
            (6, "twice", true),
            (7, "twice", true),
        ];
        NodeDirectory(
            nodes.map(|(id, name, removed)| NamedNode { id, name: name.into(), removed }).into(),
        )
    }

    #[test]
    fn digits_are_an_id_and_everything_else_is_a_name() {
        for (text, expected) in [
            ("2", Ok(NodeArgument::Id(2))),
            ("02", Ok(NodeArgument::Id(2))),
            ("kms-3", Ok(NodeArgument::Name("kms-3".to_owned()))),
            ("2a", Ok(NodeArgument::Name("2a".to_owned()))),
            ("name:2", Ok(NodeArgument::Name("2".to_owned()))),
            ("", Err(InvalidNodeArgument::Empty)),
            ("name:", Err(InvalidNodeArgument::Empty)),
            ("18446744073709551616", Err(InvalidNodeArgument::TooLarge)),
        ] {
            assert_eq!(text.parse::<NodeArgument>(), expected);
        }
    }

    #[test]
    fn a_displayed_name_is_accepted_as_an_argument() {
        for name in ["kms-3", "2", "007", "-x"] {
            let shown = as_argument(Some(1), Some(name)).unwrap();
            assert!(!shown.starts_with('-'), "{shown}");
            assert_eq!(shown.parse(), Ok(NodeArgument::Name(name.to_owned())));
        }
        assert_eq!(as_argument(Some(1), None).as_deref(), Some("1"));
    }

    #[test]
    fn an_argument_selects_one_node_and_warns_about_the_others() {
        for (text, scope, expected, warns) in [
            ("kms-3", Members, 2, false),
            ("kms-3", PreferRemoved, 2, false),
            ("2", Members, 2, true),
            ("name:2", Members, 1, false),
            ("99", Members, 99, false),
            ("replaced", Members, 4, false),
            ("replaced", MembersOrRemoved, 4, true),
            ("replaced", PreferRemoved, 3, false),
            ("gone", MembersOrRemoved, 5, false),
        ] {
            let argument = text.parse().unwrap();
            assert_eq!(directory().find(&argument, scope), Ok(expected), "{text} {scope:?}");
            let warning = directory().ambiguity(&argument, scope, expected);
            assert_eq!(warning.is_some(), warns, "{text} {scope:?}");
        }
    }

    #[test]
    fn an_unusable_name_is_explained() {
        for (text, scope, expected) in [
            ("kms-9", Members, "no node kms-9, only 2 (id 1), kms-3 (id 2), replaced (id 4)"),
            ("gone", Members, "gone was removed from the cluster"),
            ("twice", MembersOrRemoved, "give the id of one: twice (id 6), twice (id 7)"),
        ] {
            let error = directory().find(&text.parse().unwrap(), scope).unwrap_err();
            assert!(error.ends_with(expected), "{error}");
        }
    }

    #[test]
    fn description_identifies_the_node() {
        let described = describe_node(&cluster().nodes[1]);
        assert_eq!(described, "kms-3 (id 2, https://kms-3:8443, zone b)");
    }
}
