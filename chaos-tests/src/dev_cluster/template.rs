//! Clusters that are bootstrapped once for a test run, and copied for each test.
//!
//! Bootstrapping generates an RSA key for each node and joins the nodes one by one, which costs twice the CPU
//! time of resuming. `CHAOS_TEMPLATES` names the folder of the copies; without it, every cluster is bootstrapped.

use std::fs;
use std::path::PathBuf;

use super::archive::pack;
use super::{ClusterArchive, ClusterOptions, DevCluster, Hsm, PeerNetwork, Ports, binary};
use crate::run::dev;

impl DevCluster {
    /// Starts a cluster without keys, which may be a copy of one that another test has bootstrapped.
    pub async fn start(options: &ClusterOptions) -> Self {
        let ports = Ports::reserve();
        match archive_for(options, &ports) {
            Some(archive) => start_copy(options, ports, archive).await,
            None => Self::bootstrap_on(binary(), options, &ports).await.with_ports(ports),
        }
    }
}

/// Returns the path at which a bootstrapped cluster with these options is cached for other tests to
/// copy, or `None` if such a cluster is not cached.
fn archive_for(options: &ClusterOptions, ports: &Ports) -> Option<PathBuf> {
    let folder = PathBuf::from(std::env::var_os("CHAOS_TEMPLATES")?);
    let ClusterOptions {
        nodes,
        hsm,
        zones,
        arbiter,
        standbys,
        network: proxy,
        segment_leaves,
        minting,
    } = options;
    let is_common = *hsm == Hsm::Embedded
        && zones.is_empty()
        && arbiter.is_none()
        && standbys.is_empty()
        && *proxy == PeerNetwork::Direct
        && *segment_leaves == ClusterOptions::default().segment_leaves;
    is_common.then(|| folder.join(format!("{nodes}-{minting}-{}.tar", ports.base)))
}

/// Starts a test cluster by unpacking the cached cluster in `archive`, creating that file first if
/// needed. No lock is needed: each port block has its own archive, and only this test holds
/// `ports`.
async fn start_copy(options: &ClusterOptions, ports: Ports, archive: PathBuf) -> DevCluster {
    if !archive.exists() {
        let mut original = DevCluster::bootstrap_on(binary(), options, &ports).await;
        original.await_caught_up().await;
        dev::stop(&mut original.dev);
        fs::create_dir_all(archive.parent().expect("the path has a parent")).expect("a folder");
        let partial = archive.with_extension("partial");
        pack(&original.data(), &partial);
        fs::rename(partial, &archive).expect("renamed");
    }
    let stored = ClusterArchive { archive, nodes: options.nodes, base_port: ports.base };
    let cluster = DevCluster::reopen(&binary(), &stored, &[]).await.with_ports(ports);
    // Make node 0 the leader, as it is in a freshly bootstrapped cluster.
    cluster.make_leader(0).await;
    cluster
}
