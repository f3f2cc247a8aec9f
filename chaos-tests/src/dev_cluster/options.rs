//! Options for starting a test cluster.

use serde::Deserialize;
use wire::Minting;

/// The size and configuration of a test cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The default is one node, which takes about a third of the CPU time of three.
    pub nodes: usize,
    pub hsm: Hsm,
    /// The availability zone of each node, or empty for no zones.
    pub zones: &'static [&'static str],
    /// The name of the node that is the arbiter.
    pub arbiter: Option<&'static str>,
    /// The names of the nodes that are standbys.
    pub standbys: &'static [&'static str],
    /// Whether traffic between nodes goes through the fault-injecting proxy.
    pub network: PeerNetwork,
    /// The number of audit records (Merkle tree leaves) in each segment file of the audit log.
    pub segment_leaves: usize,
    pub minting: Minting,
}

/// The HSM backend of the test nodes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum Hsm {
    Embedded,
    SoftHsm,
}

/// How the test nodes connect to each other.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum PeerNetwork {
    Direct,
    Proxied,
    /// Traffic between nodes goes through the proxy, which also records it.
    Recorded,
}

impl Hsm {
    /// Reads the HSM backend from `CHAOS_HSM`: `embedded` (the default) or `softhsm`.
    pub fn from_environment() -> Self {
        match std::env::var("CHAOS_HSM").as_deref() {
            Ok("softhsm") => Self::SoftHsm,
            Ok("embedded") | Err(_) => Self::Embedded,
            Ok(other) => panic!("CHAOS_HSM must be embedded or softhsm, got {other}"),
        }
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::SoftHsm => "softhsm",
        }
    }
}

impl ClusterOptions {
    /// Returns the options for a test of faults, membership, replication or forwarding.
    pub fn three_nodes() -> Self {
        Self { nodes: 3, ..Self::default() }
    }
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            nodes: 1,
            hsm: Hsm::from_environment(),
            zones: &[],
            arbiter: None,
            standbys: &[],
            network: PeerNetwork::Direct,
            segment_leaves: 1 << 16,
            minting: Minting::Open,
        }
    }
}
