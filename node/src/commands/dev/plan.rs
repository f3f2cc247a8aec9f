//! Assigns names, ports and file paths to the nodes of a development cluster.

use std::fs;
use std::path::{Path, PathBuf};

use wire::MemberRole;

use super::ports::consecutive_bases;
use crate::admin::AdminClient;
use crate::config::Config;

/// How far the API ports of two nodes are apart.
pub(super) const PORTS_PER_NODE: u16 = 10;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub(crate) enum SlotKind {
    Embedded,
    Softhsm,
}

pub(super) struct ClusterPlan {
    pub(super) dir: PathBuf,
    pub(super) hsm: SlotKind,
    pub(super) nodes: Vec<PlannedNode>,
}

#[derive(Clone, Copy)]
pub(super) struct Ports<'a> {
    /// The API port of each node.
    pub(super) bases: &'a [u16],
    /// The port number from which the nodes' advertised peer ports are computed, if traffic between
    /// the nodes is routed through a proxy.
    pub(super) peers_advertised: Option<u16>,
}

/// Creates the directory of a cluster, and returns its absolute path.
pub(super) fn create_dir(dir: &Path) -> Result<PathBuf, String> {
    fs::create_dir_all(dir)
        .and_then(|()| dir.canonicalize())
        .map_err(|error| format!("{}: {error}", dir.display()))
}

fn node_name(index: u16) -> String {
    format!("n{}", index + 1)
}

pub(super) fn node_dir(dir: &Path, index: u16) -> PathBuf {
    dir.join(node_name(index))
}

pub(super) struct PlannedNode {
    pub(super) name: String,
    pub(super) zone: Option<String>,
    pub(super) role: MemberRole,
    pub(super) base: u16,
    peers_advertised: u16,
    pub(super) dir: PathBuf,
}

impl PlannedNode {
    pub(super) fn is_arbiter(&self) -> bool {
        self.role == MemberRole::Arbiter
    }

    pub(super) fn config(&self) -> PathBuf {
        self.dir.join("config.toml")
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    pub(super) fn address(&self) -> String {
        format!("https://127.0.0.1:{}", self.base)
    }

    pub(super) fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.peers_advertised)
    }

    pub(super) fn admin_address(&self) -> String {
        format!("127.0.0.1:{}", self.base + 2)
    }

    pub(super) fn pin_file(&self) -> PathBuf {
        self.dir.join("pin")
    }

    pub(super) fn admin(&self) -> AdminClient {
        AdminClient::new(&self.data_dir())
    }

    pub(super) fn ports(&self) -> [u16; 3] {
        [self.base, self.base + 1, self.base + 2]
    }
}

impl ClusterPlan {
    /// A client with the cluster's first token.
    pub(super) fn client(&self) -> Result<client::Client, String> {
        let read = |path: PathBuf| files::read_text(&path).map_err(|error| error.to_string());
        let builder = client::Client::builder(self.addresses());
        builder
            .ca_pem(read(self.ca())?.as_str())
            .token(read(self.token())?.as_str())
            .build()
            .map_err(|error| error.to_string())
    }

    pub(super) fn new(
        count: u16,
        dir: PathBuf,
        ports: Ports<'_>,
        hsm: SlotKind,
        zones: Vec<String>,
    ) -> Result<Self, String> {
        if !zones.is_empty() && zones.len() != usize::from(count) {
            let named = zones.len();
            return Err(format!("--zones names {named} zones for {count} nodes"));
        }
        let Ports { bases, peers_advertised } = ports;
        let advertised = peers_advertised.map(|base| consecutive_bases(base, count)).transpose()?;
        let advertised = advertised.as_deref().unwrap_or(bases);
        let mut zones = zones.into_iter();
        let nodes = (0..count)
            .zip(bases.iter().zip(advertised))
            .map(|(index, (base, advertised))| PlannedNode {
                name: node_name(index),
                zone: zones.next(),
                role: MemberRole::Voter,
                base: *base,
                peers_advertised: advertised + 1,
                dir: node_dir(&dir, index),
            })
            .collect();
        Ok(Self { dir, hsm, nodes })
    }

    /// Gives the named nodes their roles. A node of an existing cluster stays an arbiter, or not one.
    pub(super) fn assign_roles(
        &mut self,
        arbiter: Option<&str>,
        standbys: &[String],
    ) -> Result<(), String> {
        let count = self.nodes.len();
        let standbys = standbys.iter().map(|name| (name.as_str(), MemberRole::Learner));
        for (name, role) in standbys.chain(arbiter.map(|name| (name, MemberRole::Arbiter))) {
            let node = self.nodes.iter_mut().find(|node| node.name == name);
            let node = node.ok_or_else(|| {
                format!("there is no node {name:?}: the nodes are n1 to n{count}; see --nodes")
            })?;
            if std::mem::replace(&mut node.role, role) != MemberRole::Voter {
                return Err(format!("--arbiter and --standby must name {name} only once"));
            }
        }
        let voters = self.nodes.iter().filter(|node| node.role == MemberRole::Voter).count();
        if voters <= usize::from(arbiter.is_some()) {
            return Err(
                "a cluster must have a voter with an HSM, and two if it has an arbiter".into()
            );
        }
        for node in &mut self.nodes {
            match Config::read(&node.config()) {
                Ok(config) if config.is_arbiter() => node.role = MemberRole::Arbiter,
                Ok(_) if node.is_arbiter() => {
                    return Err(format!(
                        "{} exists and is not an arbiter: use another --data-dir",
                        node.name
                    ));
                }
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// The API addresses of the nodes that serve clients.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| !node.is_arbiter()).map(PlannedNode::address).collect()
    }

    pub(super) fn operator_key(&self) -> PathBuf {
        self.dir.join("operator.pem")
    }

    pub(super) fn ca(&self) -> PathBuf {
        self.dir.join("ca.pem")
    }

    pub(super) fn token(&self) -> PathBuf {
        self.dir.join("token")
    }
}
