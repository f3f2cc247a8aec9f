//! Adds the local server's own status, from its admin socket, to `status --stale`.
//!
//! The socket works even before the node belongs to a cluster, and without a quorum.

use std::path::Path;
use std::process::ExitCode;

use cli::{GlobalOptions, LocalNode, Status};

use super::shared::text;
use crate::admin::AdminClient;
use crate::config::Config;

pub(super) async fn run(status: Status, config: &Path, global: GlobalOptions) -> ExitCode {
    let local_node = local_node(config).await;
    cli::status(status, local_node, global).await
}

async fn local_node(file: &Path) -> LocalNode {
    let unavailable =
        |name, reason| LocalNode { name, phase: "-".into(), node_id: None, note: Some(reason) };
    let config = match Config::read(file).map_err(text) {
        Ok(config) => config,
        Err(reason) => return unavailable(file.display().to_string(), reason),
    };
    match AdminClient::new(&config.data_dir).node().await {
        Ok(node) => {
            LocalNode { name: node.name, phase: node.phase, node_id: node.node_id, note: node.note }
        }
        Err(reason) => unavailable(config.name, reason.to_string()),
    }
}
