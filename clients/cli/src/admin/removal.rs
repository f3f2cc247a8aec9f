//! The `cluster remove` and `cluster evict` commands, which permanently remove a node.

use clap::Args;
use client::Client;
use wire::NodeId;

use crate::CliError;
use crate::admin::node::{NodeArgument, NodeScope, describe_node};
use crate::display::output::{confirm, notice};

#[derive(Args, Debug)]
pub struct Remove {
    /// The name or the id of the node
    node: NodeArgument,
    /// Remove the node even if the cluster could then tolerate no further failure
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

#[derive(Args, Debug)]
pub struct Evict {
    /// The name or the id of the node
    node: NodeArgument,
    /// The HSM of the node is, or may be, lost or stolen
    #[arg(long)]
    hsm_lost: bool,
    /// Remove the node even if the remaining voters cannot serve requests
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

/// Advice to replace API tokens, printed after a node is removed. A node sees the credentials of
/// every request that it handles or forwards, so they may have leaked with it.
const SEEN_TOKENS: &str = "if others had access to this node, replace the bearer tokens that were used since it \
                           joined, because it may have seen them: `strongroom token list`";

impl Evict {
    pub(crate) async fn run(self, client: &Client) -> Result<(), CliError> {
        let Self { node, hsm_lost, force, yes } = self;
        if !hsm_lost {
            return Remove { node, force, yes }.run(client).await;
        }
        let RemovalTarget { id, name, auto_approves, .. } =
            find(client, &node, NodeScope::MembersOrRemoved).await?;
        confirm(
            &format!("Remove {name} and rotate the encryption keys that its HSM could open?"),
            yes,
        )?;
        client.evict_lost(id, force).await?;
        warn_about_seen_tokens(client, id).await;
        notice(
            "asymmetric, MAC, imported and deterministic keys are exposed too, but are not rotated: \
             `strongroom status` lists them for their owners",
        );
        if auto_approves {
            notice(
                "the lost host had the bootstrap secret, which now admits no node: give every node a \
                 new secret before you run `strongroom init --renew-grant`",
            );
        }
        notice(format!("removed {name}; `cluster exposed {id}` lists what its HSM can open"));
        Ok(())
    }
}

impl Remove {
    pub(crate) async fn run(self, client: &Client) -> Result<(), CliError> {
        let RemovalTarget { id, name, auto_approves, is_arbiter } =
            find(client, &self.node, NodeScope::Members).await?;
        confirm(&format!("Remove {name} permanently?"), self.yes)?;
        client.remove_node(id, self.force).await?;
        if !is_arbiter {
            warn_about_seen_tokens(client, id).await;
        }
        if auto_approves {
            notice(
                "every new member now needs an approval, so that the removed node cannot return by \
                 itself; `strongroom init --renew-grant --config F --operator-key K` on a member \
                 admits expected members again",
            );
        }
        notice(format!("removed {name}"));
        Ok(())
    }
}

struct RemovalTarget {
    id: NodeId,
    /// A description of the node for prompts and messages.
    name: String,
    /// Whether the nodes listed in the `[bootstrap]` configuration can currently join the cluster
    /// without an operator's approval.
    auto_approves: bool,
    is_arbiter: bool,
}

async fn find(
    client: &Client,
    node: &NodeArgument,
    scope: NodeScope,
) -> Result<RemovalTarget, CliError> {
    let status = client.cluster().await?;
    let node = node.resolve(client, scope).await?;
    let id = node.id.0;
    let known = status.nodes.iter().find(|member| member.id == id);
    let name = known.map_or_else(|| node.to_string(), describe_node);
    let auto_approves =
        status.installation.is_some_and(|installation| installation.grant.is_some());
    Ok(RemovalTarget {
        id,
        name,
        auto_approves,
        is_arbiter: known.is_some_and(|node| node.arbiter),
    })
}

/// Lists the tokens that the removed node may have seen. Errors are ignored, because the removal
/// has already succeeded.
async fn warn_about_seen_tokens(client: &Client, node: NodeId) {
    notice(SEEN_TOKENS);
    for token in client.tokens_seen_by(node).await.into_iter().flat_map(|seen| seen.tokens) {
        notice(format!(
            "  used since then, according to the audit log: {} ({})",
            token.id, token.name
        ));
    }
}
