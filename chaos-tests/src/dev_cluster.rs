//! A test cluster of real processes, started by `strongroom dev` and controlled with signals.
//!
//! The harness wraps the process handling of the chaos tool, and panics when the cluster misbehaves.
//! That fails the test, and the panic's location is more useful than a returned error.

pub mod released;

mod archive;
mod node;
mod options;
mod ports;
mod process;
mod signing_token;
mod template;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use client::{Client, Request};
use http::Method;
use tempfile::TempDir;
use wire::{ClusterStatus, Health, Minting, Phase, Policy, PutPolicy, Role};

pub use self::archive::{ClusterArchive, pack};
pub(crate) use self::node::NodeDescription;
pub use self::node::{Node, SoftHsm};
pub use self::options::{ClusterOptions, Hsm, PeerNetwork};
pub(crate) use self::ports::Ports;
pub use self::ports::reserve_address;
pub use self::process::binary;
pub(crate) use self::process::spawn;
use self::process::{or_panic, print_log_tail};
pub use self::signing_token::SigningToken;
use crate::proxy::PeerProxy;
use crate::run::dev::{self, ClusterDescription, START_TIMEOUT};
use crate::run::poller::{Poller, SHORT_INTERVAL as POLL_INTERVAL};
pub(crate) use crate::run::process::signal;
pub use rustix::process::Signal;

/// A running test cluster. Dropping it kills the nodes, and keeps their files if the test failed.
#[derive(Debug)]
pub struct DevCluster {
    pub ca: PathBuf,
    pub token: String,
    pub operator_key: PathBuf,
    pub nodes: Vec<Node>,
    pub proxy: Option<PeerProxy>,
    ports: Option<Ports>,
    binary: PathBuf,
    dev: Child,
    folder: Option<TempDir>,
}

const EXIT_TIMEOUT: Duration = Duration::from_mins(1);
const SERVE_TIMEOUT: Duration = Duration::from_mins(1);

impl DevCluster {
    /// Starts a test cluster from empty data directories. This is slower than `start`, which may
    /// copy the files of a cluster that an earlier test bootstrapped.
    pub async fn bootstrap(options: &ClusterOptions) -> Self {
        Self::bootstrap_with(binary(), options).await
    }

    /// Like `bootstrap`, but with the given `strongroom` binary.
    pub async fn bootstrap_with(binary: PathBuf, options: &ClusterOptions) -> Self {
        let ports = Ports::reserve();
        Self::bootstrap_on(binary, options, &ports).await.with_ports(ports)
    }

    /// Keeps the ports reserved until the cluster is dropped.
    fn with_ports(mut self, ports: Ports) -> Self {
        self.ports = Some(ports);
        self
    }

    async fn bootstrap_on(binary: PathBuf, options: &ClusterOptions, ports: &Ports) -> Self {
        let folder = TempDir::with_prefix("strongroom-chaos-").expect("a temporary folder");
        let routes = ports.proxy_routes(options.nodes);
        let proxy = match options.network {
            PeerNetwork::Direct => None,
            PeerNetwork::Proxied => Some(PeerProxy::start(&routes).await.expect("free ports")),
            PeerNetwork::Recorded => {
                Some(PeerProxy::start_recording(&routes).await.expect("free ports"))
            }
        };
        let data = folder.path().join("data");
        let mut command = dev::command(&binary, &data, options.nodes, ports.base, options.hsm);
        command.args(["--audit-segment-leaves", &options.segment_leaves.to_string()]);
        // `--minting within` stops admins from granting themselves permissions that they lack.
        // Otherwise omit the flag, so that tests exercise the default of `strongroom dev`.
        if options.minting == Minting::Within {
            command.args(["--minting", "within"]);
        }
        let mut environment = Vec::new();
        if proxy.is_some() {
            let library = PeerProxy::build_library(folder.path()).expect("a C compiler");
            environment.push(("LD_PRELOAD".to_owned(), library));
            command.envs(environment.clone());
            command.args(["--peer-advertise-base-port", &ports.proxy_base().to_string()]);
        }
        if !options.zones.is_empty() {
            assert_eq!(options.zones.len(), options.nodes, "a zone for each node");
            command.args(["--zones", &options.zones.join(",")]);
        }
        command.args(options.arbiter.iter().flat_map(|name| ["--arbiter", name]));
        command.args(options.standbys.iter().flat_map(|name| ["--standby", name]));
        let dev = spawn(&mut command, &folder.path().join("dev.log"));
        let mut cluster = Self {
            ca: PathBuf::new(),
            token: String::new(),
            operator_key: PathBuf::new(),
            nodes: Vec::new(),
            proxy,
            ports: None,
            binary,
            dev,
            folder: Some(folder),
        };
        cluster.read_description(&data.join("cluster.json")).await;
        for node in 0..cluster.nodes.len() {
            cluster.nodes[node].environment.clone_from(&environment);
            if options.arbiter != Some(&cluster.nodes[node].name) {
                cluster.await_serving(node).await;
            }
        }
        cluster
    }

    /// Waits for `cluster.json`, which `strongroom dev` writes once the cluster is up, and loads
    /// it.
    async fn read_description(&mut self, path: &Path) {
        let log = self.folder().join("dev.log");
        let ClusterDescription { ca, token, operator_key, nodes } =
            or_panic(dev::await_description(&mut self.dev, path, &log).await);
        (self.ca, self.token, self.operator_key) = (ca, token, operator_key);
        for (number, description) in nodes.into_iter().enumerate() {
            if let Some(proxy) = &self.proxy {
                proxy.set_process(number, description.pid);
            }
            self.nodes.push(Node::new(description));
        }
    }

    /// Returns a client that fails over between all nodes.
    pub fn client(&self) -> Client {
        self.client_with(Duration::from_secs(5))
    }

    /// Returns a new client with the given per-attempt timeout. Create one for each simulated
    /// caller, because clones share connections.
    pub fn client_with(&self, attempt: Duration) -> Client {
        Client::builder(self.nodes.iter().map(|node| node.address.clone()))
            .ca_file(&self.ca)
            .expect("the CA file is readable")
            .token(self.token.clone())
            .attempt_timeout(attempt)
            .build()
            .expect("the addresses are valid")
    }

    /// Returns a client for the Vault API of one node. Use only its method `send`.
    pub fn vault(&self, node: usize) -> Client {
        let address = self.nodes[node].vault_address.clone().expect("the node serves Vault's API");
        let builder =
            Client::builder([address]).ca_file(&self.ca).expect("the CA file is readable");
        builder.token(self.token.clone()).build().expect("the address is valid").pinned(0)
    }

    /// Returns a client that sends only to this node and does not retry.
    pub fn direct(&self, node: usize) -> Client {
        self.client().pinned(node)
    }

    /// Adds an access policy that lets the API token `token` export and back up keys, which no
    /// built-in role allows. The cluster must use `Minting::Open`, in which admins may grant
    /// permissions that they lack.
    pub async fn permit_export(&self, token: &str) {
        let id = token.split('.').nth(1).expect("a token has an id");
        let text = format!(
            r#"permit(principal == Token::"{id}", action in Action::"export_keys", resource);"#
        );
        let request = Request::change(Method::PUT, format!("/v1/cluster/policies/export-{id}"));
        let request = request.and_then(|it| it.json(&PutPolicy { text, ..PutPolicy::default() }));
        self.client().call::<Policy>(request.expect("JSON")).await.expect("the policy is put");
    }

    /// Returns the indexes of the nodes that have not been stopped.
    pub fn alive(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].alive).collect()
    }

    /// The node that reports itself as leader, among all running nodes.
    pub async fn leader(&self) -> usize {
        self.leader_among(&self.alive()).await
    }

    /// Waits until one of `nodes` reports itself as leader, and returns its index.
    pub async fn leader_among(&self, nodes: &[usize]) -> usize {
        let client = self.client_with(Duration::from_millis(500));
        let poller = Poller::with_interval(SERVE_TIMEOUT, POLL_INTERVAL);
        loop {
            for node in nodes {
                let health = client.pinned(*node).with_deadline(Duration::from_millis(500));
                if let Ok(Health { role: Some(Role::Leader), .. }) = health.health().await {
                    return *node;
                }
            }
            or_panic(poller.retry(format!("no leader among {nodes:?}")).await);
        }
    }

    /// Waits until the node serves requests and knows a leader.
    pub async fn await_serving(&self, node: usize) {
        let client = self.direct(node).with_deadline(Duration::from_secs(1));
        let poller = Poller::with_interval(SERVE_TIMEOUT, POLL_INTERVAL);
        loop {
            let reported = client.health().await;
            if let Ok(Health { phase: Phase::Serving, leader: Some(_), .. }) = reported {
                return;
            }
            let name = &self.nodes[node].name;
            or_panic(poller.retry(format!("{name} is not serving: {reported:?}")).await);
        }
    }

    /// Transfers leadership to this node and waits until it leads.
    pub async fn make_leader(&self, node: usize) {
        let poller = Poller::with_interval(SERVE_TIMEOUT, POLL_INTERVAL);
        while self.leader().await != node {
            let to = Some(self.nodes[node].id);
            if let Err(error) = self.client().transfer_leader(to).await {
                let name = &self.nodes[node].name;
                or_panic(poller.retry(format!("{name} does not lead: {error}")).await);
            }
        }
    }

    pub async fn status(&self) -> ClusterStatus {
        self.client().cluster().await.expect("the cluster answers")
    }

    /// Waits until every running node has applied the Raft log up to the current commit index.
    pub async fn await_caught_up(&self) {
        let target = self.status().await.commit_index;
        let poller = Poller::with_interval(SERVE_TIMEOUT, POLL_INTERVAL);
        loop {
            let status = self.status().await;
            let behind: Vec<_> = status
                .nodes
                .iter()
                .filter(|reported| {
                    self.alive().iter().any(|node| self.nodes[*node].id == reported.id)
                })
                .filter(|reported| reported.applied_index.is_none_or(|applied| applied < target))
                .collect();
            if behind.is_empty() {
                return;
            }
            or_panic(poller.retry(format!("behind index {target}: {behind:?}")).await);
        }
    }

    /// Sends SIGKILL to the node without waiting for it to exit, so that failover can be timed from
    /// this call.
    pub fn kill(&mut self, node: usize) {
        self.nodes[node].signal(Signal::KILL);
        self.nodes[node].alive = false;
    }

    /// Sends SIGTERM, which makes the node shut down gracefully.
    pub fn terminate(&mut self, node: usize) {
        self.nodes[node].signal(Signal::TERM);
        self.nodes[node].alive = false;
    }

    pub fn signal(&self, node: usize, signal: Signal) {
        self.nodes[node].signal(signal);
    }

    /// Pauses the node with SIGSTOP.
    pub fn pause(&self, node: usize) {
        self.nodes[node].signal(Signal::STOP);
    }

    /// Resumes a paused node with SIGCONT.
    pub fn resume(&self, node: usize) {
        self.nodes[node].signal(Signal::CONT);
    }

    /// Starts a stopped node and waits until it serves requests.
    pub async fn restart(&mut self, node: usize) {
        self.respawn(node).await;
        self.await_serving(node).await;
    }

    /// Edits the node's configuration file, then kills and restarts the node.
    pub async fn reconfigure(&mut self, node: usize, change: impl FnOnce(String) -> String) {
        let config = &self.nodes[node].config;
        fs::write(config, change(fs::read_to_string(config).expect("a configuration")))
            .expect("written");
        self.kill(node);
        self.restart(node).await;
    }

    /// Restarts the node with login throttling off, so that bad credentials always get 401 and
    /// never 429.
    pub async fn disable_login_throttling(&mut self, node: usize) {
        self.reconfigure(node, |config| config + "\n[access]\nfailures_max = 0\n").await;
    }

    /// Starts a stopped node with `strongroom server --config`, without waiting for it to serve.
    pub async fn respawn(&mut self, node: usize) {
        self.await_exit(node).await;
        let log = self.log_since_restart(node);
        let mut command = Command::new(&self.binary);
        if let Some((soft, hard)) = self.nodes[node].open_files {
            command = Command::new("prlimit");
            command.arg(format!("--nofile={soft}:{hard}")).arg(&self.binary);
        }
        command.arg("server").arg("--config").arg(&self.nodes[node].config);
        command.args(&self.nodes[node].arguments);
        command.envs(self.nodes[node].environment.iter().map(|(name, value)| (name, value)));
        let target = &mut self.nodes[node];
        target.process_id = or_panic(target.process.start(&mut command, &log));
        target.alive = true;
        if let Some(proxy) = &self.proxy {
            proxy.set_process(node, self.nodes[node].process_id);
        }
    }

    /// Waits until the process of a killed node has ended.
    pub async fn await_exit(&mut self, node: usize) {
        let Node { name, process, alive, .. } = &self.nodes[node];
        assert!(!alive, "{name} was not killed");
        or_panic(process.await_exit(name, EXIT_TIMEOUT).await);
    }

    /// Whether the node's process exists, even if paused.
    pub fn is_running(&mut self, node: usize) -> bool {
        self.nodes[node].process.is_running()
    }

    /// Waits until a node's process exits without being killed, and returns its log output since
    /// the last restart.
    pub async fn await_self_exit(&mut self, node: usize, limit: Duration) -> String {
        let Node { name, process, .. } = &self.nodes[node];
        or_panic(process.await_exit(name, limit).await);
        self.nodes[node].alive = false;
        fs::read_to_string(self.log_since_restart(node)).unwrap_or_default()
    }

    /// Returns the file that receives a node's log output once the test has restarted the node.
    pub fn log_since_restart(&self, node: usize) -> PathBuf {
        self.folder().join(format!("{}.restarted.log", self.nodes[node].name))
    }

    /// The folder with the logs and data of all nodes.
    pub fn folder(&self) -> &Path {
        self.folder.as_ref().expect("set until drop").path()
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        // Kill the nodes, because a graceful shutdown takes seconds and no test checks its result.
        for node in &self.nodes {
            node.process.kill();
        }
        dev::stop(&mut self.dev);
        let has_diverged = |node: &&Node| node.data_dir.join("replica/DIVERGED").exists();
        if let Some(node) =
            self.nodes.iter().find(has_diverged).filter(|_| !std::thread::panicking())
        {
            let folder = self.folder.take().map(TempDir::keep);
            panic!("the cluster named {} as diverged; kept: {folder:?}", node.name);
        }
        if std::thread::panicking()
            && let Some(folder) = self.folder.take()
        {
            let folder = folder.keep();
            println!("kept: {}", folder.display());
            print_log_tail(&folder.join("dev.log"));
            for node in &self.nodes {
                let restarted = folder.join(format!("{}.restarted.log", node.name));
                let first = folder.join("data").join(&node.name).join("server.log");
                print_log_tail(if restarted.exists() { &restarted } else { &first });
            }
        }
    }
}
