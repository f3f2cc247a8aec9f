//! `dev kill` and `dev restart`, which act on one node of a running development cluster.
//!
//! A node's process is found through its admin socket, regardless of who started it. `dev` also
//! stops nodes started by `dev restart`, although they are not its children.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use super::super::shared::text;
use super::files::{self, DevNode};
use super::lock::is_locked;
use super::servers::{self, START_TIMEOUT, STOP_TIMEOUT};
use crate::admin::AdminClient;
use crate::logging::print_stderr;

/// The default `--data-dir` of `dev` and its subcommands.
pub(super) const DATA_DIR: &str = "strongroom-dev";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(clap::Args, Debug)]
pub(super) struct NodeOptions {
    /// The name or the id of the node
    node: String,
    /// The directory of the cluster
    #[arg(long, value_name = "D", default_value = DATA_DIR)]
    data_dir: PathBuf,
}

pub(super) async fn kill(member: &NodeOptions) -> Result<(), String> {
    let node = find(member)?;
    let Some(process) = node.process().await? else {
        return Err(format!("{} is not running", node.name));
    };
    stop_process(&node, process, Signal::KILL).await?;
    let name = &node.name;
    let dir_option = data_dir_option(&member.data_dir);
    let next =
        format!("{name} is killed. To start it again: strongroom dev restart {name}{dir_option}");
    cli::print(&next).map_err(text)
}

/// Returns the `--data-dir` option to include in a suggested command, or nothing for the default
/// directory.
pub(super) fn data_dir_option(dir: &Path) -> String {
    match (dir.canonicalize(), Path::new(DATA_DIR).canonicalize()) {
        (Ok(dir), Ok(default)) if dir == default => String::new(),
        _ => format!(" --data-dir {}", files::shell_quote(dir)),
    }
}

pub(super) async fn restart(member: &NodeOptions) -> Result<(), String> {
    let node = find(member)?;
    let dir = &member.data_dir;
    if !is_locked(dir) {
        let dir_option = data_dir_option(dir);
        return Err(format!(
            "the cluster is stopped: `strongroom dev{dir_option}` starts all of it"
        ));
    }
    if let Some(process) = node.process().await?
        && stop_process(&node, process, Signal::TERM).await.is_err()
    {
        stop_process(&node, process, Signal::KILL).await?;
    }
    let log = dir.join(&node.name).join("server.log");
    let mut child = servers::start_detached(dir, &node.name, &node.config, &log)?;
    files::write_process(dir, &node.name, child.id()).map_err(|error| error.to_string())?;
    let deadline = Instant::now() + START_TIMEOUT;
    while !node.admin().node().await.is_ok_and(|view| view.phase == "serving") {
        let has_exited = !matches!(child.try_wait(), Ok(None));
        if has_exited || Instant::now() >= deadline {
            return Err(format!("{} does not serve; see {}", node.name, log.display()));
        }
        sleep(POLL_INTERVAL).await;
    }
    cli::print(&format!("{} serves", node.name)).map_err(text)
}

/// Stops the nodes that `dev restart` started. `started` lists the child processes of `dev` itself.
pub(super) async fn stop_restarted(dir: &Path, started: &[u32]) {
    let Ok(nodes) = files::read_nodes(dir) else { return };
    for node in nodes.iter().filter(|node| !started.contains(&node.pid)) {
        // Stop the node only if its process id is the one that `dev restart` recorded. A different
        // id means that the user started the node manually.
        if let Ok(Some(process)) = node.process().await
            && u32::try_from(process.as_raw_nonzero().get()) == Ok(node.pid)
            && let Err(reason) = stop_process(node, process, Signal::TERM).await
        {
            print_stderr(format_args!("{reason}"));
        }
    }
}

fn find(NodeOptions { node, data_dir }: &NodeOptions) -> Result<DevNode, String> {
    let mut nodes = files::read_nodes(data_dir).map_err(|error| {
        let dir = data_dir.display();
        format!("{dir} holds no cluster of `strongroom dev` ({error}); see --data-dir")
    })?;
    let is_match =
        |it: &DevNode| it.name == *node || it.id.is_some_and(|id| id.to_string() == *node);
    match nodes.iter().position(is_match) {
        Some(index) => Ok(nodes.swap_remove(index)),
        None => {
            let names: Vec<_> = nodes.into_iter().map(|node| node.name).collect();
            Err(format!("there is no node {node:?}; the nodes are {}", names.join(", ")))
        }
    }
}

impl DevNode {
    fn admin(&self) -> AdminClient {
        AdminClient::new(&self.data_dir)
    }

    async fn process(&self) -> Result<Option<Pid>, String> {
        self.admin().server_pid().await.map_err(String::from)
    }
}

/// Signals a node's process and waits until it has unlocked its data directory.
async fn stop_process(node: &DevNode, process: Pid, signal: Signal) -> Result<(), String> {
    kill_process(process, signal).map_err(|error| format!("{}: {error}", node.name))?;
    let deadline = Instant::now() + STOP_TIMEOUT;
    while is_locked(&node.data_dir.join("LOCK")) {
        if Instant::now() >= deadline {
            return Err(format!("{} did not stop within {STOP_TIMEOUT:?}", node.name));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
