//! Test clusters that run an earlier release, or resume from an archived data directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use tempfile::TempDir;

use super::{
    ClusterArchive, DevCluster, Hsm, POLL_INTERVAL, Poller, Ports, START_TIMEOUT, dev, or_panic,
    spawn,
};
use crate::requirements::tool;

/// An earlier Strongroom release. `xtask/src/released.rs` builds the binaries of the last two.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Release {
    /// Release 0.1, which supports format versions 1 to 3 of the replicated state.
    V0_1,
    /// Release 0.2, which introduced format version 4 of the replicated state.
    V0_2,
    /// Release 0.3, which introduced format version 5 and the Vault, AWS and KMIP APIs.
    V0_3,
    /// Release 0.4, which introduced format version 6, certificate authorities and the XKS API.
    V0_4,
    /// Release 0.5, which introduced format version 7, continuous backup, linked keys and seals.
    V0_5,
}

impl Release {
    pub const NEWEST: Self = Self::V0_5;

    /// Returns the release's abbreviated Git commit hash.
    pub fn commit(self) -> &'static str {
        match self {
            Self::V0_1 => "cfb7c36",
            Self::V0_2 => "0935000",
            Self::V0_3 => "8cabff0",
            Self::V0_4 => "b19741b",
            Self::V0_5 => "04bc471",
        }
    }

    /// Returns the version that the release's nodes report.
    pub fn version(self) -> &'static str {
        match self {
            Self::V0_1 => "0.1.0",
            Self::V0_2 => "0.2.0",
            Self::V0_3 => "0.3.0",
            Self::V0_4 => "0.4.0",
            Self::V0_5 => "0.5.0",
        }
    }

    /// Returns the name of the environment variable that holds the path of the release's binary.
    pub fn variable(self) -> String {
        format!("STRONGROOM_RELEASE_{}", self.commit())
    }

    /// Returns the path of the release's binary, which `cargo xtask test` provides.
    pub fn program(self) -> PathBuf {
        tool(&self.variable())
    }
}

/// Options for a three-node cluster that runs a binary other than the one under test.
#[derive(Clone, Copy, Debug)]
pub struct ReleaseOptions<'a> {
    pub program: &'a Path,
    pub hsm: Hsm,
    /// The cluster's first port. `None` picks a free block.
    pub base_port: Option<u16>,
}

impl<'a> ReleaseOptions<'a> {
    pub fn new(program: &'a Path) -> Self {
        Self { program, hsm: Hsm::Embedded, base_port: None }
    }
}

impl DevCluster {
    /// Starts a three-node cluster with the binary given in the options, usually an earlier
    /// release.
    pub async fn start_release(
        ReleaseOptions { program, hsm, base_port }: &ReleaseOptions<'_>,
    ) -> Self {
        let folder = TempDir::with_prefix("strongroom-chaos-").expect("a temporary folder");
        let ports = Ports::reserve();
        let base_port = base_port.unwrap_or(ports.base);
        let mut cluster = Self::run(program, folder, 3, base_port, *hsm).with_ports(ports);
        cluster.read_description(&cluster.data().join("cluster.json")).await;
        for node in 0..cluster.nodes.len() {
            cluster.await_serving(node).await;
        }
        cluster
    }

    /// Resumes an archived cluster with `strongroom dev`. The nodes in `without` have their
    /// configuration moved aside, and stay down until [`DevCluster::start_excluded_node`].
    pub async fn reopen(program: &Path, stored: &ClusterArchive, without: &[usize]) -> Self {
        let folder = TempDir::with_prefix("strongroom-chaos-").expect("a temporary folder");
        stored.unpack(folder.path());
        Self::reopen_unpacked(program, folder, stored, without).await
    }

    /// Like [`Self::reopen`], for an archive that is already unpacked in `folder`.
    pub async fn reopen_unpacked(
        program: &Path,
        folder: TempDir,
        stored: &ClusterArchive,
        without: &[usize],
    ) -> Self {
        let data = folder.path().join("data");
        let config_path = |node: &usize| data.join(format!("n{}/config.toml", node + 1));
        for config in without.iter().map(config_path) {
            fs::copy(&config, config.with_extension("aside")).expect("a copy");
            fs::write(config, "").expect("written");
        }
        let hsm = if data.join("n1/tokens").exists() { Hsm::SoftHsm } else { Hsm::Embedded };
        let description = data.join("cluster.json");
        let written = || fs::metadata(&description).and_then(|file| file.modified());
        let before = written().expect("the archive contains cluster.json");
        let mut cluster = Self::run(program, folder, stored.nodes, stored.base_port, hsm);
        let poller = Poller::with_interval(START_TIMEOUT, POLL_INTERVAL);
        // Wait for `cluster.json` to be rewritten, because the archived copy has stale process ids.
        while written().is_ok_and(|now: SystemTime| now == before) {
            let ended = cluster.dev.try_wait().expect("the child's status is readable");
            assert!(ended.is_none(), "`strongroom dev` ended with {ended:?}");
            or_panic(poller.retry("the cluster is not resumed").await);
        }
        cluster.read_description(&description).await;
        for node in 0..cluster.nodes.len() {
            if without.contains(&node) {
                cluster.nodes[node].alive = false;
            } else {
                cluster.await_serving(node).await;
            }
        }
        cluster
    }

    /// Starts a node that was kept down when the cluster was resumed from its archive.
    pub async fn start_excluded_node(&mut self, node: usize) {
        let config = &self.nodes[node].config;
        fs::rename(config.with_extension("aside"), config)
            .expect("the configuration was moved aside");
        self.restart(node).await;
    }

    /// Stops all nodes, and starts them again with `program`.
    pub async fn restart_together(&mut self, program: &Path) {
        let nodes = 0..self.nodes.len();
        nodes.clone().for_each(|node| self.terminate(node));
        for node in nodes.clone() {
            self.await_exit(node).await;
        }
        self.set_program(program);
        for node in nodes.clone() {
            self.respawn(node).await;
        }
        for node in nodes {
            self.await_serving(node).await;
        }
    }

    /// Sets the binary used for later node restarts.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.binary);
    }

    /// Returns the `--data-dir` of `strongroom dev`.
    pub fn data(&self) -> PathBuf {
        self.folder().join("data")
    }

    fn run(program: &Path, folder: TempDir, nodes: usize, base_port: u16, hsm: Hsm) -> Self {
        let mut command = dev::command(program, &folder.path().join("data"), nodes, base_port, hsm);
        let dev = spawn(&mut command, &folder.path().join("dev.log"));
        Self {
            ca: PathBuf::new(),
            token: String::new(),
            operator_key: PathBuf::new(),
            nodes: Vec::new(),
            proxy: None,
            ports: None,
            binary: program.to_path_buf(),
            dev,
            folder: Some(folder),
        }
    }
}
