//! Removes and replaces members with the commands that an operator would use.

use std::fs;
use std::time::Duration;

use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::RunError;
use super::cluster::Cluster;
use super::poller::Poller;
use super::state::RunState;
use crate::dev_cluster::Signal;

/// Long enough to outlast the outages that overlapping faults cause.
const CHANGE_TIMEOUT: Duration = Duration::from_mins(2);
/// A new member votes only after every key version is rewrapped. Late in the soak there are tens of
/// thousands, and other faults interrupt the rewrap.
pub(super) const PROMOTION_TIMEOUT: Duration = Duration::from_mins(5);
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl RunState {
    /// Removes the node from the cluster, without stopping it.
    pub(super) async fn remove_member(&self, node: usize) -> Result<(), RunError> {
        let client = &self.cluster.client;
        let name = &self.cluster.nodes[node].name;
        let poller = Poller::new(CHANGE_TIMEOUT);
        loop {
            let result = match client.cluster().await {
                Ok(status) => match status.nodes.iter().find(|member| member.name == *name) {
                    Some(member) => client.remove_node(member.id, true).await,
                    None => return Ok(()),
                },
                Err(error) => Err(error),
            };
            poller.retry(format!("{name} is still a member: {result:?}")).await?;
        }
    }

    /// Kills the node and empties its data directory.
    pub(super) async fn erase_disk(&self, index: usize) -> Result<(), RunError> {
        let node = &self.cluster.nodes[index];
        node.stop(Signal::KILL).await?;
        block_in_place(|| {
            self.canaries.scan(&node.data_dir);
            for entry in fs::read_dir(&node.data_dir)? {
                let path = entry?.path();
                if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
            }
            Ok(())
        })
    }

    /// Starts the node and joins it to the cluster as a new member. `flags` go to `strongroom join`.
    pub(super) async fn rejoin(&self, node: usize, flags: &[&str]) -> Result<(), RunError> {
        let poller = Poller::new(CHANGE_TIMEOUT);
        loop {
            self.cluster.start_node(node)?;
            sleep(RETRY_DELAY).await;
            match timeout(CHANGE_TIMEOUT, self.cluster.join(node, flags)).await {
                Ok(Ok(())) => return self.cluster.await_serving(node, PROMOTION_TIMEOUT).await,
                Ok(Err(error)) => poller.retry(error).await?,
                Err(_) => poller.retry("`strongroom join` does not finish").await?,
            }
        }
    }
}

impl Cluster {
    /// Makes one attempt to join a running node to the cluster.
    pub(super) async fn join(&self, node: usize, flags: &[&str]) -> Result<(), RunError> {
        let name = &self.nodes[node].name;
        // The token must outlive a clock jump.
        let mut create =
            vec!["cluster", "join-token", "--auto-approve", "--ttl=12h", "-ojson", "--name", name];
        if self.shape.arbiter_index() == Some(node) {
            create.push("--role=arbiter");
        }
        let created: serde_json::Value = serde_json::from_str(&self.run_cli(node, &create).await?)
            .map_err(std::io::Error::from)?;
        let mut join = vec!["join", "--token", created["token"].as_str().unwrap_or_default()];
        for peer in self.nodes[..self.shape.nodes].iter().filter(|peer| peer.name != *name) {
            join.extend(["--peer", &peer.peer_address]);
        }
        join.extend(flags);
        self.run_cli(node, &join).await.map(drop)
    }
}
