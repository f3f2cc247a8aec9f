//! Starts and stops the server processes of a development cluster.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use super::lock::is_locked;
use super::plan::PlannedNode;

/// How long a node may take to generate its HSM keys and start responding.
pub(super) const START_TIMEOUT: Duration = Duration::from_mins(2);
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The cluster's server processes, which are killed on drop.
pub(super) struct Servers(pub(super) Vec<Child>);

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

pub(super) fn start(dir: &Path, node: &PlannedNode) -> Result<Child, String> {
    let log = node.dir.join("server.log");
    spawn(&mut server(dir, &node.config(), &log)?, &node.name)
}

/// Starts a server in its own process group, so that it outlives this command and does not receive
/// its Ctrl-C.
pub(super) fn start_detached(
    dir: &Path,
    name: &str,
    config: &Path,
    log: &Path,
) -> Result<Child, String> {
    spawn(server(dir, config, log)?.process_group(0), name)
}

/// Builds the command for a node of the cluster in `dir`.
fn server(dir: &Path, config: &Path, log: &Path) -> Result<Command, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let log = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(log)
        .map_err(|error| error.to_string())?;
    let output = log.try_clone().map_err(|error| error.to_string())?;
    let mut server = Command::new(program);
    server.args(["server", "--config"]).arg(config);
    if is_locked(dir) {
        server.arg("--exit-with-dev").arg(dir);
    }
    server.stdin(Stdio::null()).stdout(output).stderr(log);
    Ok(server)
}

fn spawn(server: &mut Command, name: &str) -> Result<Child, String> {
    server.spawn().map_err(|error| format!("cannot start {name}: {error}"))
}

pub(super) async fn wait_for_any_exit(servers: &mut Servers) {
    loop {
        for child in &mut servers.0 {
            if matches!(child.try_wait(), Ok(Some(_)) | Err(_)) {
                return;
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Stops the running servers with `SIGTERM`, then kills any that remain after a timeout.
pub(super) async fn stop(mut servers: Servers) {
    for child in &mut servers.0 {
        // Skip exited children, whose process ids may have been reused.
        if matches!(child.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(child), Signal::TERM);
        }
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    while Instant::now() < deadline
        && servers.0.iter_mut().any(|child| matches!(child.try_wait(), Ok(None)))
    {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
