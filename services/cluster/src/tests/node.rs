//! A test node, assembled from the same components as the real server.

use backup_service::ScheduledBackups;
use doctor_service::Doctor;

use super::*;
use crate::cluster::until_stopped;
use crate::handles::Handles;
use crate::testing::{NodeOptions, NodeParts};

pub(super) struct TestNode {
    pub(super) services: ClusterServices,
    pub(super) backups: ScheduledBackups,
    pub(super) doctor: Doctor,
    pub(super) handles: Handles,
    pub(super) unwrapper: Unwrapper,
    pub(super) peers: Peers,
    pub(super) roster: Arc<Roster>,
    pub(super) keys: KeyService,
    pub(super) recorder: AuditRecorder,
    pub(super) disk: Arc<TestDisk>,
    pub(super) slot: Slot,
    pub(super) stop: watch::Sender<bool>,
    pub(super) stop_transport: CancellationToken,
    pub(super) clock: Arc<OffsetClock>,
    pub(super) is_raft_only: Arc<AtomicBool>,
    pub(super) cut_links: Arc<CutLinks>,
}

/// The data needed to restart a stopped node, at the same or a new address.
pub(super) struct RestartInfo {
    pub(super) me: JoiningNode,
    pub(super) id: NodeId,
    pub(super) cluster: model_types::ClusterId,
    pub(super) pinned: trust::TrustRoot,
    pub(super) members: Vec<model::Member>,
}

impl RestartInfo {
    /// Starts the node from the data and HSM token in `dir`. If `listen` has port 0, the node
    /// advertises the new port.
    pub(super) async fn start(
        &self,
        dir: &Path,
        listen: &str,
        moved: BTreeMap<String, String>,
    ) -> Result<TestNode, OpenError> {
        let listener = TcpListener::bind(listen).await.unwrap();
        let mut me = self.me.clone();
        if listen.ends_with(":0") {
            me.peer_address = listener.local_addr().unwrap().to_string();
        }
        self.start_on(Network::Loopback(listener), dir, me, moved).await
    }

    pub(super) async fn start_on(
        &self,
        network: Network,
        dir: &Path,
        me: JoiningNode,
        moved: BTreeMap<String, String>,
    ) -> Result<TestNode, OpenError> {
        let slot = open_slot(dir, &me.name);
        let roster = Roster::new(self.id, self.pinned.clone(), self.members.clone());
        let home = dir.join(&me.name);
        let roster = roster.with_address_overrides(moved);
        assemble(home, slot, &me, self.id, self.cluster, roster, network).await
    }
}

/// If a cluster's directory has a file of this name, its nodes start with long election timeouts.
const LONG_ELECTION_TIMEOUTS: &str = "long-election-timeouts";

/// Lengthens the election timeouts of the cluster in `dir`, so that a busy machine does not cause an
/// election. Nodes that are already running keep their timeouts until they restart.
pub(super) fn use_long_election_timeouts(dir: &Path) {
    std::fs::write(dir.join(LONG_ELECTION_TIMEOUTS), "").unwrap();
}

pub(super) fn token_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.token"))
}

pub(super) fn open_slot(dir: &Path, name: &str) -> Slot {
    let path = token_path(dir, name);
    let pin = secrecy::SecretString::from("1234");
    let options = hsm::PoolOptions { workers: 2, ..hsm::PoolOptions::default() };
    hsm::testing::open(path, name, &pin, options).unwrap()
}

pub(super) fn joining_node(name: &str, listener: &TcpListener) -> JoiningNode {
    JoiningNode {
        name: name.into(),
        api_address: format!("https://{name}.test:8443"),
        peer_address: listener.local_addr().unwrap().to_string(),
        zone: None,
        format_max: model::FORMAT,
        replace: false,
    }
}

/// Opens or creates the replica and starts a node's services, as the `node` crate does at startup.
pub(super) async fn assemble(
    dir: PathBuf,
    slot: Slot,
    me: &JoiningNode,
    id: NodeId,
    cluster: model_types::ClusterId,
    roster: Roster,
    network: Network,
) -> Result<TestNode, OpenError> {
    assemble_with(dir, slot, me, id, cluster, roster, network, async |_| ()).await
}

/// Like [`assemble`], and calls `bootstrap` before the background tasks start.
#[expect(clippy::too_many_arguments, reason = "they are those of `assemble`, and one more")]
pub(super) async fn assemble_with(
    dir: PathBuf,
    slot: Slot,
    me: &JoiningNode,
    id: NodeId,
    cluster: model_types::ClusterId,
    roster: Roster,
    network: Network,
    bootstrap: impl AsyncFnOnce(&Replica),
) -> Result<TestNode, OpenError> {
    let schedule = backups::schedule_of(&dir);
    let has_long_election_timeouts = dir.with_file_name(LONG_ELECTION_TIMEOUTS).exists();
    let mut config = raft_store::Config::new(dir, id, cluster, roster.lineage());
    if has_long_election_timeouts {
        config.election_min = Duration::from_secs(3);
        config.election_max = Duration::from_secs(4);
    }
    // `LIVENESS_SLOWER` multiplies the Raft timeouts, to test election times with settings for
    // slower networks.
    let slower: u32 =
        std::env::var("LIVENESS_SLOWER").map_or(1, |it| it.parse().expect("a number"));
    let [heartbeat, election_min, election_max] =
        [config.heartbeat, config.election_min, config.election_max].map(|time| time * slower);
    let disk = Arc::<TestDisk>::default();
    let clock = Arc::<OffsetClock>::default();
    let node = NodeOptions {
        member: me.clone(),
        slot: slot.clone(),
        roster,
        network: network.memory(),
        raft: raft_store::Config {
            space: disk.clone(),
            heartbeat,
            election_min,
            election_max,
            ..config
        },
        environment: Environment::new(clock.clone(), clock.clone()),
        audit: pipeline::AuditLogOptions::default(),
        probe: Arc::new(HostNameProbe),
    };
    let NodeParts { roster, peers, handles, pipeline, unwrapper, services } =
        node.assemble().await?;
    bootstrap(&handles.replica).await;
    let pipeline::Pipeline { local, requests, operations, system, recorder } = pipeline.clone();
    let cache = CacheOptions { keys: 100, ..CacheOptions::default() };
    let keys = KeyService::new(local, requests, operations, system, unwrapper.clone(), cache);
    let backups = backup_glue::new_backup_service(&services);
    if let Some(schedule) = schedule {
        backups.configure(schedule);
    }
    let doctor = doctor_glue::new_doctor(&pipeline, &services);
    let stop_transport = CancellationToken::new();
    let is_raft_only = Arc::<AtomicBool>::default();
    let cut_links = Arc::<CutLinks>::default();
    let peer_service = TestPeerService {
        handler: handles.replica.handler(),
        peer_handler: services.peer_handler.clone(),
        is_raft_only: is_raft_only.clone(),
        cut_links: cut_links.clone(),
    };
    let peer_service = Arc::new(peer_service);
    tokio::spawn(network.serve(
        me.peer_address.clone(),
        peers.clone(),
        peer_service,
        stop_transport.clone(),
    ));
    let (stop, stopped) = watch::channel(false);
    let options = TaskOptions {
        election_max,
        certificate: Some(CertificateOptions::default()),
        ..TaskOptions::default()
    };
    services.run(&options, &stopped);
    if !handles.local.node().is_arbiter() {
        tokio::spawn(backups.clone().run(stopped.clone()));
        tokio::spawn(until_stopped(&stopped, doctor.clone().publish_metrics()));
    }
    tokio::spawn(until_stopped(&stopped, keys.clone().run_maintenance()));
    Ok(TestNode {
        services,
        backups,
        doctor,
        handles: Arc::new(handles),
        unwrapper,
        peers,
        roster,
        keys,
        recorder,
        disk,
        slot,
        stop,
        stop_transport,
        clock,
        is_raft_only,
        cut_links,
    })
}

/// The system clock, advanced by an adjustable number of milliseconds, and the system RNG.
#[derive(Debug, Default)]
pub(super) struct OffsetClock(pub(super) AtomicU64);

impl Clock for OffsetClock {
    fn now(&self) -> Time {
        Time(Environment::system().now().0 + self.0.load(Ordering::Relaxed))
    }
}

impl Entropy for OffsetClock {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), EntropyError> {
        crypto::random(bytes).map_err(|error| EntropyError(error.to_string()))
    }
}

impl std::ops::Deref for TestNode {
    type Target = ClusterServices;

    fn deref(&self) -> &ClusterServices {
        &self.services
    }
}

impl TestNode {
    /// Calls a service of this node, and retries after a conflict as the gateway would.
    pub(super) async fn with_retries<T>(
        &self,
        mut context: RequestContext,
        call: impl AsyncFn(&mut RequestContext) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let requests = &self.handles.requests;
        let mut retry = ConflictRetry::begin(&mut context);
        loop {
            match call(&mut context).await {
                Err(error) if retry.should_retry(requests, &mut context, &error).await? => {}
                result => return result,
            }
        }
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.handles.replica
    }

    pub(super) fn node_id(&self) -> NodeId {
        self.handles.local.node_id()
    }

    pub(super) fn is_leader(&self) -> bool {
        self.handles.local.is_leader()
    }

    pub(super) fn restart_info(&self) -> RestartInfo {
        let NodeInfo { id, name, api_address, peer_address, .. } =
            self.handles.local.node().clone();
        let format_max = model::FORMAT;
        let me =
            JoiningNode { name, api_address, peer_address, zone: None, format_max, replace: false };
        let pinned = self.roster.pinned().as_ref().clone();
        let (cluster, members) = self
            .replica()
            .read(|view| (view::cluster(view).unwrap().unwrap().id, view::members(view).unwrap()));
        RestartInfo { me, id, cluster, pinned, members }
    }

    pub(super) fn peer_client(&self) -> PeerClient {
        PeerClient::new(self.handles.clone(), self.peers.clone(), self.roster.clone())
    }

    pub(super) async fn stop(self) {
        self.stop.send_replace(true);
        self.stop_transport.cancel();
        self.cut_links.stopped.cancel();
        self.replica().clone().stop().await;
        self.slot.close().await;
    }
}
