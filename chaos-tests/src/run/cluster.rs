//! The cluster under test. Unlike the test harness's `DevCluster`, it can be shared by concurrent
//! faults, and returns errors instead of panicking when nodes misbehave.

mod arbiter_search;
mod sites;

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use client::Client;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::task::block_in_place;
use tokio::time::timeout;
use wire::{Health, HsmState, Phase, Role, StorageState};

use super::destination::Destination;
use super::dev::{self, ClusterDescription, START_TIMEOUT};
use super::node::{ManagedNode, adjust_config};
use super::poller::Poller;
use super::{RunError, RunOptions, lock, process};
use crate::aws::AwsCaller;
use crate::bad_disk::BadDisk;
use crate::checks::secrecy::Canaries;
use crate::checks::secrecy::arbiter::ArbiterSearch;
use crate::dev_cluster::{Hsm, Ports, Signal, SigningToken};
use crate::ext4::Ext4;
use crate::kmip::Identity;
use crate::program::succeeded;
use crate::proxy::{PeerProxy, StreamObserver};
use crate::scenario::ClusterShape;
use crate::scenario::fault::FaultKind;
use crate::workload::{KmipLoad, SigningLoad, WorkloadTarget};
use crate::{metrics, tools};

const HEALTH_TIMEOUT: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The size of each node's own file system, which is a sparse file.
const DISK_MIB: u64 = 8 << 10;

/// Running nodes that talk to each other through a proxy. Dropping it kills them and deletes their
/// data.
pub struct Cluster {
    pub shape: ClusterShape,
    pub(super) nodes: Vec<ManagedNode>,
    proxy: PeerProxy,
    /// An admin client that fails over between all nodes but the arbiter.
    pub client: Client,
    pub(super) folder: TempDir,
    pub(super) description: ClusterDescription,
    pub(super) destination: Option<Destination>,
    /// If the scenario needs a signing token: the token, or why it could not be created.
    signing_token: Option<Result<SigningToken, RunError>>,
    preload: OsString,
    arbiter_search: Option<Arc<ArbiterSearch>>,
    /// Why the nodes have no file systems of their own, if the scenario needs them.
    loop_device_error: Option<String>,
    runs_previous_release: bool,
    _ports: Ports,
}

impl Cluster {
    /// Creates the cluster with `strongroom dev`, and restarts its nodes with fault injection.
    /// The traffic between the nodes is searched for `canaries`, which a benchmark omits.
    pub async fn start(options: &RunOptions, canaries: Option<Canaries>) -> Result<Self, RunError> {
        let folder = TempDir::with_prefix("strongroom-chaos-")?;
        let ports = Ports::reserve();
        let libraries = [
            PeerProxy::build_library(folder.path())?,
            BadDisk::build_library(folder.path())?,
            tools::build(include_str!("../tools/clock.c"), "clock.so", folder.path())?,
        ];
        let preload = std::env::join_paths(libraries).map_err(std::io::Error::other)?;
        let shape = &options.scenario.cluster;
        let faults = options.scenario.faults();
        let observed = canaries.clone();
        let new_observer = move || -> StreamObserver {
            match &observed {
                Some(canaries) => Box::new(canaries.stream_scanner()),
                None => Box::new(|_| {}),
            }
        };
        let routes = ports.proxy_routes(shape.members());
        let proxy = PeerProxy::start_observing(&routes, new_observer).await?;

        let upgrades = faults.iter().any(|fault| matches!(fault.kind, FaultKind::Upgrade {}));
        let previous = options.previous_binary.as_ref().filter(|_| upgrades);
        let binary = previous.unwrap_or(&options.binary);
        let description = bootstrap(binary, shape, &ports, folder.path()).await?;
        let destination = match options.scenario.total_loss {
            Some(_) => Some(Destination::start().await?),
            None => None,
        };
        let mut nodes = Vec::new();
        for node in &description.nodes {
            adjust_config(&node.config)?;
            // The previous release rejects a bucket in its configuration. If the nodes start on it,
            // the `upgrade` fault adds the bucket later.
            if let Some(destination) = destination.as_ref().filter(|_| previous.is_none()) {
                destination.configure(&node.config)?;
            }
            nodes.push(ManagedNode::new(node.clone(), binary, &options.out)?);
        }
        let needs_signing_token = faults.iter().any(|fault| fault.kind.needs_signing_token());
        let signing_token = needs_signing_token.then(|| share_signing_token(&nodes));
        if let Some(zone) = &shape.arbiter {
            let arbiter =
                sites::configure_arbiter(nodes.len(), zone, routes[nodes.len()], folder.path())?;
            nodes.push(ManagedNode::new(arbiter, binary, &options.out)?);
        }
        let needs_loop_devices = faults.iter().any(|fault| fault.kind.needs_loop_device());
        let mounted = if needs_loop_devices { mount_file_systems(&mut nodes) } else { Ok(()) };
        let mut cluster = Self {
            arbiter_search: None,
            client: new_client(&description, REQUEST_TIMEOUT)?,
            loop_device_error: mounted.err().map(|error| error.to_string()),
            runs_previous_release: previous.is_some(),
            shape: shape.clone(),
            _ports: ports,
            nodes,
            proxy,
            folder,
            description,
            destination,
            signing_token,
            preload,
        };
        if let Some(canaries) = canaries {
            cluster.start_arbiter_search(canaries)?;
        }
        (0..shape.members()).try_for_each(|node| cluster.start_node(node))?;
        cluster.arrange_sites().await?;
        cluster.await_healthy(START_TIMEOUT).await?;
        if let Some(destination) = cluster.destination.as_ref().filter(|_| previous.is_none()) {
            destination.await_backup_before_use(&cluster).await?;
        }
        Ok(cluster)
    }

    /// The bucket of a scenario with `[total_loss]`.
    pub(super) fn destination(&self) -> &Destination {
        self.destination.as_ref().expect("only a scenario with [total_loss] uses the bucket")
    }

    /// The token that all nodes but the arbiter share, if the scenario has one.
    pub(super) fn signing_token(&self) -> Option<&SigningToken> {
        self.signing_token.as_ref()?.as_ref().ok()
    }

    /// Fails if the machine, the binary or the size of the cluster does not allow this fault.
    pub(super) fn check_supported(&self, kind: FaultKind) -> Result<(), RunError> {
        if let Some(Err(error)) = &self.signing_token
            && kind.needs_signing_token()
        {
            return Err(RunError::Unsupported(format!("needs SoftHSM 2 and OpenSC: {error}")));
        }
        let reason = match &self.loop_device_error {
            Some(error) if kind.needs_loop_device() => error,
            _ if kind.needs_softhsm() && self.nodes[0].softhsm.is_none() => "needs SoftHSM 2",
            _ if matches!(kind, FaultKind::Upgrade {}) && !self.runs_previous_release => {
                "needs an earlier release in --previous-binary"
            }
            _ if self.nodes.len() < kind.nodes_min() => {
                &format!("needs at least {} nodes", kind.nodes_min())
            }
            _ if kind.needs_preload()
                && self.nodes.len() > 1
                && !self.proxy.has_identified_source() =>
            {
                "needs a dynamically linked binary, because LD_PRELOAD had no effect"
            }
            _ => return Ok(()),
        };
        Err(RunError::Unsupported(reason.to_owned()))
    }

    /// Starts the KMIP clients, unless the cluster runs a release without KMIP.
    pub(super) fn start_kmip_load(&self, seed: u64) -> Result<Option<KmipLoad>, RunError> {
        let addresses: Vec<_> =
            self.description.nodes.iter().filter_map(|it| it.kmip_address.clone()).collect();
        if addresses.is_empty() {
            return Ok(None);
        }
        Ok(Some(KmipLoad::start(
            &Identity::of_dev_cluster(&self.description.ca)?,
            &addresses,
            seed,
        )))
    }

    /// Starts the node unless it is running.
    pub fn start_node(&self, node: usize) -> Result<(), RunError> {
        if !self.nodes[node].is_running() {
            self.proxy.set_process(node, self.nodes[node].spawn(&self.preload)?);
        }
        Ok(())
    }

    /// Kills the nodes at the same moment, and waits until they have exited.
    pub async fn kill(&self, nodes: &[usize]) -> Result<(), RunError> {
        for node in nodes {
            self.nodes[*node].signal(Signal::KILL);
        }
        for node in nodes {
            self.nodes[*node].stop(Signal::KILL).await?;
        }
        Ok(())
    }

    /// The administrator's token, and the file with the cluster's CA certificate.
    pub fn credentials(&self) -> (&str, &Path) {
        (&self.description.token, &self.description.ca)
    }

    /// The host and port of the node's API.
    pub fn address(&self, node: usize) -> &str {
        &self.nodes[node].address
    }

    pub(super) async fn health(&self, node: usize) -> Option<Health> {
        if self.shape.arbiter_index() == Some(node) {
            let health = metrics::health(&self.nodes[node].admin_address);
            return timeout(HEALTH_TIMEOUT, health).await.ok()?;
        }
        self.client.pinned(node).with_deadline(HEALTH_TIMEOUT).health().await.ok()
    }

    /// Waits until the node serves requests or has exited.
    pub(super) async fn await_serving(&self, node: usize, limit: Duration) -> Result<(), RunError> {
        let poller = Poller::new(limit);
        while let Some(problem) =
            health_problem(self.health(node).await.as_ref(), &self.shape, node)
            && self.nodes[node].is_running()
        {
            poller.retry(format!("{} {problem}", self.nodes[node].name)).await?;
        }
        Ok(())
    }

    /// Waits until every node serves in its role, the cluster has its full fault tolerance, and
    /// its backup, if it has one, is up to date.
    pub async fn await_healthy(&self, limit: Duration) -> Result<(), RunError> {
        let poller = Poller::new(limit);
        while let Some(problem) = self.first_problem().await {
            poller.retry(problem).await?;
        }
        Ok(())
    }

    async fn first_problem(&self) -> Option<String> {
        for (index, node) in self.nodes.iter().enumerate() {
            if !node.is_running() {
                return Some(format!("{} has exited: {}", node.name, node.last_log_line()));
            }
            if let Some(problem) =
                health_problem(self.health(index).await.as_ref(), &self.shape, index)
            {
                return Some(format!("{} {problem}", node.name));
            }
        }
        let status = match self.client.cluster().await {
            Ok(status) => status,
            Err(error) => return Some(format!("the cluster status is unavailable: {error}")),
        };
        let count = self.shape.voters();
        let tolerated = status.survives.nodes as usize;
        if tolerated < (count - 1) / 2 {
            return Some(format!("the {count} nodes tolerate only {tolerated} failures"));
        }
        if !self.shape.zones.is_empty()
            && self.shape.survives_zone_loss()
            && status.survives.zones == 0
        {
            return Some("the cluster does not tolerate the loss of a zone".into());
        }
        // With `backup_before_use`, new keys wait while the backup is behind. The lag is rounded
        // up, so under load even a working backup reports one second.
        let backup = status.backups.as_ref().and_then(|backups| backups.continuous.as_ref());
        if let Some(backup) = backup.filter(|backup| backup.lag_seconds > 1) {
            return Some(format!("the backup is {} s behind", backup.lag_seconds));
        }
        let copies = status.kek.copies as usize;
        let holders = self.shape.kek_holders();
        (copies < holders).then(|| format!("only {copies} of {holders} nodes have the KEK"))
    }

    /// Runs a `strongroom` command of the node's own release, as an operator with an admin token.
    pub(super) async fn run_cli(
        &self,
        node: usize,
        arguments: &[&str],
    ) -> Result<String, RunError> {
        let addresses: Vec<_> = self.description.nodes.iter().map(|node| &*node.address).collect();
        let mut command = Command::new(&*lock(&self.nodes[node].binary));
        // The user's own variables may point to a real cluster.
        command.args(arguments).env_clear().env("STRONGROOM_ADDR", addresses.join(","));
        command.env("STRONGROOM_CONFIG", &self.nodes[node].config);
        command.env("STRONGROOM_TOKEN", &self.description.token);
        command.env("STRONGROOM_CACERT", &self.description.ca);
        command.env("STRONGROOM_OPERATOR_KEY", &self.description.operator_key);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
        Ok(succeeded(&format!("strongroom {}", arguments[0]), output)?)
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("shape", &self.shape).finish_non_exhaustive()
    }
}

impl WorkloadTarget for Cluster {
    fn client_with(&self, attempt: Duration) -> Client {
        new_client(&self.description, attempt).expect("`start` built a client from the same files")
    }

    fn aws_callers_with(&self, attempt: Duration) -> Option<Vec<AwsCaller>> {
        let ClusterDescription { nodes, ca, .. } = &self.description;
        nodes.iter().map(|it| AwsCaller::new(it.aws_endpoint.as_ref()?, ca, attempt)).collect()
    }

    fn vault_client_with(&self, attempt: Duration) -> Option<Client> {
        let ClusterDescription { nodes, ca, token, .. } = &self.description;
        let addresses: Vec<_> =
            nodes.iter().map(|it| it.vault_address.clone()).collect::<Option<_>>()?;
        let client = Client::builder(addresses)
            .ca_file(ca)
            .and_then(|it| it.token(token.clone()).attempt_timeout(attempt).build());
        Some(client.expect("`start` built a client from the same files"))
    }
}

fn new_client(cluster: &ClusterDescription, attempt: Duration) -> Result<Client, client::Error> {
    let builder = Client::builder(cluster.nodes.iter().map(|node| node.address.clone()));
    builder.ca_file(&cluster.ca)?.token(cluster.token.clone()).attempt_timeout(attempt).build()
}

/// Says why a node with this health report is not fully in service.
fn health_problem(health: Option<&Health>, shape: &ClusterShape, node: usize) -> Option<String> {
    let is_standby = shape.standby_indexes().contains(&node);
    let is_arbiter = shape.arbiter_index() == Some(node);
    let Some(health) = health else { return Some("does not respond".into()) };
    Some(if health.phase != Phase::Serving {
        format!("is in the phase {}", health.phase)
    } else if health.leader.is_none() {
        "knows no leader".into()
    } else if is_standby && health.role != Some(Role::Learner) {
        "is not a standby".into()
    } else if is_arbiter && health.role != Some(Role::Follower) {
        "is an arbiter, but not a follower".into()
    } else if !is_standby && !matches!(health.role, Some(Role::Leader | Role::Follower)) {
        "is neither leader nor follower".into()
    } else if !is_arbiter && health.hsm.state != HsmState::Healthy {
        "has an unhealthy HSM".into()
    } else if health.storage != Some(StorageState::Ok) {
        "is low on disk space".into()
    } else {
        return None;
    })
}

/// Runs `strongroom dev` until it has created the cluster, and stops it again.
async fn bootstrap(
    binary: &Path,
    shape: &ClusterShape,
    ports: &Ports,
    folder: &Path,
) -> Result<ClusterDescription, RunError> {
    let has_softhsm = Command::new("softhsm2-util").arg("--version").output().await.is_ok();
    let hsm = if has_softhsm { shape.hsm } else { Hsm::Embedded };
    let data = folder.join("data");
    let mut command = dev::command(binary, &data, shape.kek_holders(), ports.base, hsm);
    command.args(["--peer-advertise-base-port", &ports.proxy_base().to_string()]);
    if !shape.zones.is_empty() {
        let zones = [&shape.zones[..], &shape.standbys].concat();
        command.arg(format!("--zones={}", zones.join(",")));
    }
    let log = folder.join("dev.log");
    let mut child = process::spawn(&mut command, &log)?;
    let description = dev::await_description(&mut child, &data.join("cluster.json"), &log).await;
    block_in_place(|| dev::stop(&mut child));
    description
}

/// Creates a signing token, and adds it to the configuration of the stopped nodes.
fn share_signing_token(nodes: &[ManagedNode]) -> Result<SigningToken, RunError> {
    let token = SigningLoad::create_token()?;
    for node in nodes {
        let config = fs::read_to_string(&node.config)? + &token.section(&node.name)?;
        fs::write(&node.config, config)?;
    }
    Ok(token)
}

fn mount_file_systems(nodes: &mut [ManagedNode]) -> Result<(), RunError> {
    if !rustix::process::geteuid().is_root() {
        return Err(RunError::Unsupported("needs root, to mount loop devices".into()));
    }
    for node in nodes {
        node.file_system = Some(Ext4::mount_at(&node.data_dir, DISK_MIB)?);
    }
    Ok(())
}
