//! One node of a cluster: its addresses, files and process.

use std::path::PathBuf;
use std::process::Child;

use rustix::process::Signal;
use serde::Deserialize;
use wire::NodeId;

use crate::run::process::NodeProcess;

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct NodeDescription {
    pub(crate) id: NodeId,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) peer_address: String,
    pub(crate) admin_address: String,
    pub(crate) aws_endpoint: Option<String>,
    pub(crate) kmip_address: Option<String>,
    pub(crate) vault_address: Option<String>,
    pub(crate) pid: u32,
    pub(crate) config: PathBuf,
    pub(crate) data_dir: PathBuf,
    pub(crate) hsm: Option<SoftHsm>,
}

/// The location of a node's SoftHSM token, so that tests can inspect it directly.
#[derive(Clone, Debug, Deserialize)]
pub struct SoftHsm {
    pub module: PathBuf,
    pub token_label: String,
    pub pin_file: PathBuf,
    pub softhsm2_conf: PathBuf,
    pub tokens_dir: PathBuf,
}

/// One node of a test cluster.
#[derive(Debug)]
pub struct Node {
    pub id: NodeId,
    pub name: String,
    pub address: String,
    pub peer_address: String,
    pub admin_address: String,
    /// The URL of the AWS KMS API, unless the node's release has none.
    pub aws_endpoint: Option<String>,
    pub kmip_address: Option<String>,
    /// The URL of Vault's API, unless the node's release has none.
    pub vault_address: Option<String>,
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub hsm: Option<SoftHsm>,
    /// Environment variables to set when the test restarts the node.
    pub environment: Vec<(String, PathBuf)>,
    /// The soft and hard open-file limits to apply when the test restarts the node.
    pub open_files: Option<(usize, usize)>,
    pub arguments: Vec<&'static str>,
    pub process_id: u32,
    pub(super) process: NodeProcess,
    /// `false` once the test has stopped the node, or has seen it exit.
    pub(super) alive: bool,
}

impl Node {
    pub(super) fn new(description: NodeDescription) -> Self {
        let bare = |address: String| {
            address.trim_start_matches("https://").trim_end_matches('/').to_owned()
        };
        Self {
            id: description.id,
            name: description.name,
            address: bare(description.address),
            peer_address: bare(description.peer_address),
            admin_address: bare(description.admin_address),
            aws_endpoint: description.aws_endpoint,
            kmip_address: description.kmip_address,
            vault_address: description.vault_address,
            process: NodeProcess::foreign(description.pid, description.config.clone()),
            config: description.config,
            data_dir: description.data_dir,
            hsm: description.hsm,
            environment: Vec::new(),
            open_files: None,
            arguments: Vec::new(),
            process_id: description.pid,
            alive: true,
        }
    }

    /// Wraps a node process that the test spawned itself.
    pub(crate) fn from_child(description: NodeDescription, child: Child) -> Self {
        Self { process: NodeProcess::child(child), ..Self::new(description) }
    }

    /// Returns the exit code, if the test spawned the node's process and it has exited.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.process.exit_code()
    }

    pub(super) fn signal(&self, kind: Signal) {
        assert!(self.alive, "{} has ended already", self.name);
        self.process.signal(kind);
    }
}
