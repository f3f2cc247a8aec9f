//! Runs `strongroom dev`, which creates the clusters of the chaos tool and of the tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde::Deserialize;

use super::RunError;
use super::poller::{Poller, SHORT_INTERVAL};
use super::process::{is_running, signal};
use crate::dev_cluster::{Hsm, NodeDescription};

pub(crate) const START_TIMEOUT: Duration = Duration::from_mins(3);
const STOP_TIMEOUT: Duration = Duration::from_mins(1);

/// The `cluster.json` file that `strongroom dev` writes to its data directory.
#[derive(Debug, Deserialize)]
pub(crate) struct ClusterDescription {
    pub(crate) ca: PathBuf,
    pub(crate) token: String,
    pub(crate) operator_key: PathBuf,
    pub(crate) nodes: Vec<NodeDescription>,
}

/// Builds the command with the flags that every release accepts.
pub(crate) fn command(
    binary: &Path,
    data: &Path,
    nodes: usize,
    base_port: u16,
    hsm: Hsm,
) -> Command {
    let mut command = Command::new(binary);
    command.arg("dev").arg("--data-dir").arg(data).args(["--hsm", hsm.as_str()]);
    command.args(["--nodes", &nodes.to_string(), "--base-port", &base_port.to_string()]);
    command
}

/// Waits for the `cluster.json` at `path`, which `dev` writes once the cluster is up. An error
/// quotes the output of `dev` from `log`.
pub(crate) async fn await_description(
    dev: &mut Child,
    path: &Path,
    log: &Path,
) -> Result<ClusterDescription, RunError> {
    let poller = Poller::with_interval(START_TIMEOUT, SHORT_INTERVAL);
    let failure = loop {
        if let Ok(text) = fs::read(path) {
            return serde_json::from_slice(&text)
                .map_err(|error| RunError::Start(format!("cluster.json: {error}")));
        }
        if let Some(status) = dev.try_wait()? {
            break format!("`strongroom dev` ended with {status}");
        }
        if let Err(timeout) = poller.retry("`strongroom dev` has not written cluster.json").await {
            break timeout.to_string();
        }
    };
    Err(RunError::Start(format!("{failure}\n{}", fs::read_to_string(log)?)))
}

/// Stops `dev` and the nodes that it started. This blocks, so that a destructor can call it.
pub(crate) fn stop(dev: &mut Child) {
    if is_running(dev) {
        signal(dev.id(), Signal::TERM);
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    while is_running(dev) && Instant::now() < deadline {
        std::thread::sleep(SHORT_INTERVAL);
    }
    let _ = dev.kill();
    let _ = dev.wait();
}
