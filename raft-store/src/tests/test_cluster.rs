//! A cluster of replicas, on the loopback interface or in memory, which can be stopped, isolated
//! and restarted.

use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model_types::NodeId;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use transport::testing::{FixedRoster, MemoryNetwork, SoftwareIdentity};
use transport::{
    BoxFuture, Bytes, CancellationToken, Channel, Options, PeerCaller, PeerRejection, Peers,
    Service, UploadBody,
};

use super::commands::{CLUSTER, LINEAGE, create_key};
use crate::{
    AddressBook, Config, FreeSpace, OpenError, RaftHandler, RecoveredReplica, RecoveryReport,
    Replica,
};

pub(super) struct TestCluster {
    dir: TempDir,
    identities: BTreeMap<u64, SoftwareIdentity>,
    /// For each node, the peers that it accepts connections from.
    rosters: BTreeMap<u64, FixedRoster>,
    /// The simulated round-trip time to each node, in milliseconds.
    round_trips: BTreeMap<u64, Arc<AtomicU64>>,
    addresses: Arc<TestAddresses>,
    /// Applies to the nodes that start after it is set.
    pub(super) extra_delay: ExtraDelay,
    pub(super) adjust: fn(&mut Config),
    disks: BTreeMap<u64, Arc<FakeDisk>>,
    running: BTreeMap<u64, RunningNode>,
    /// If set, nodes connect through this in-memory network instead of TCP.
    memory: Option<MemoryNetwork>,
}

/// Returns how much later than usual a request arrives.
type ExtraDelay = Arc<dyn Fn(&Bytes) -> Duration + Send + Sync>;

/// A fake disk whose free space the test controls.
#[derive(Debug)]
struct FakeDisk(AtomicU64);

impl FreeSpace for FakeDisk {
    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(self.0.load(Ordering::Relaxed))
    }
}

/// The disk space that each test node reserves for critical writes. It can be small, because a
/// test's Raft log takes only a few MiB.
pub(super) const RESERVE: u64 = 8 << 20;
const AMPLE_FREE_BYTES: u64 = 1 << 40;

/// Wraps a node's RPC handler to add network latency.
struct DelayedHandler {
    handler: RaftHandler,
    round_trip: Arc<AtomicU64>,
    extra_delay: ExtraDelay,
}

impl Service for DelayedHandler {
    fn call(
        &self,
        from: PeerCaller,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        let one_way = Duration::from_millis(self.round_trip.load(Ordering::Relaxed) / 2);
        Box::pin(async move {
            tokio::time::sleep(one_way + (self.extra_delay)(&request)).await;
            let response = self.handler.call(from, channel, request).await;
            tokio::time::sleep(one_way).await;
            response
        })
    }

    fn receive(
        &self,
        from: u64,
        header: Bytes,
        body: UploadBody,
    ) -> BoxFuture<'_, Result<Bytes, PeerRejection>> {
        self.handler.receive(from, header, body)
    }
}

struct RunningNode {
    replica: Replica,
    stop: CancellationToken,
    served: JoinHandle<()>,
}

#[derive(Default)]
struct TestAddresses {
    addresses: Mutex<BTreeMap<u64, String>>,
    hidden: AtomicBool,
}

impl AddressBook for TestAddresses {
    fn peer_address(&self, node: NodeId) -> Option<String> {
        self.addresses.lock().expect("no panic").get(&node.0).cloned()
    }

    fn members(&self) -> Vec<NodeId> {
        if self.hidden.load(Ordering::Relaxed) {
            return Vec::new();
        }
        self.addresses.lock().expect("no panic").keys().copied().map(NodeId).collect()
    }
}

pub(super) fn test_deadline() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

/// Waits for a condition, and fails the test if it does not come true.
pub(super) async fn wait_until(awaited: &str, mut condition: impl FnMut() -> bool) {
    let deadline = test_deadline();
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {awaited}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the sorted paths in `dir` that end with `ending`.
pub(super) fn files_with_suffix(dir: &Path, ending: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("read succeeds").flatten().map(|entry| entry.path());
    let mut result: Vec<_> =
        entries.filter(|path| path.to_string_lossy().ends_with(ending)).collect();
    result.sort();
    result
}

impl TestCluster {
    pub(super) fn new(nodes: u64) -> Self {
        Self::in_dir(tempfile::tempdir().expect("a directory"), nodes)
    }

    pub(super) fn in_dir(dir: TempDir, nodes: u64) -> Self {
        let identities: BTreeMap<_, _> =
            (1..=nodes).map(|node| (node, SoftwareIdentity::generate())).collect();
        let roster = || FixedRoster::new(identities.iter().map(|(node, it)| (*node, it)));
        let rosters = identities.keys().map(|node| (*node, roster())).collect();
        Self {
            dir,
            identities,
            rosters,
            round_trips: (1..=nodes).map(|node| (node, Arc::default())).collect(),
            addresses: Arc::default(),
            extra_delay: Arc::new(|_| Duration::ZERO),
            adjust: |_| {},
            disks: (1..=nodes)
                .map(|node| (node, Arc::new(FakeDisk(AMPLE_FREE_BYTES.into()))))
                .collect(),
            running: BTreeMap::new(),
            memory: None,
        }
    }

    pub(super) fn in_memory(nodes: u64) -> Self {
        Self { memory: Some(MemoryNetwork::default()), ..Self::new(nodes) }
    }

    pub(super) fn dir(&self, node: u64) -> PathBuf {
        self.dir.path().join(format!("n{node}"))
    }

    pub(super) fn config(&self, node: u64) -> Config {
        let mut config = Config::new(self.dir(node), NodeId(node), CLUSTER, LINEAGE);
        config.segment_bytes = 1 << 20;
        config.sled_cache_bytes = 8 << 20;
        config.housekeeping = Duration::from_millis(20);
        config.reserve_bytes = RESERVE;
        config.space = Arc::clone(&self.disks[&node]) as Arc<dyn FreeSpace>;
        (self.adjust)(&mut config);
        config
    }

    /// Sets the simulated free space on a node's disk. `None` restores the default of 1 TiB.
    pub(super) fn set_free_space(&self, node: u64, free: Option<u64>) {
        self.disks[&node].0.store(free.unwrap_or(AMPLE_FREE_BYTES), Ordering::Relaxed);
    }

    pub(super) async fn create(&mut self, node: u64) -> Replica {
        let peers = self.peers(node);
        let created =
            RecoveredReplica::create(self.config(node), peers.clone(), self.addresses.clone());
        let created = created.await.expect("creation succeeds");
        self.start(node, peers, created).await.expect("startup succeeds").0
    }

    pub(super) async fn open(&mut self, node: u64) -> Result<(Replica, RecoveryReport), OpenError> {
        let peers = self.peers(node);
        let opened =
            RecoveredReplica::open(self.config(node), peers.clone(), self.addresses.clone());
        self.start(node, peers, opened.await?).await
    }

    /// Starts all nodes and forms a cluster with node 1 as leader.
    pub(super) async fn form(&mut self) -> Vec<Replica> {
        self.form_with(|_| ()).await
    }

    /// Like `form`, but first passes the empty replicas to `prepare`.
    pub(super) async fn form_with(&mut self, prepare: impl FnOnce(&[Replica])) -> Vec<Replica> {
        let nodes: Vec<u64> = self.identities.keys().copied().collect();
        let mut replicas = Vec::new();
        for node in &nodes {
            replicas.push(self.create(*node).await);
        }
        prepare(&replicas);
        let first = &replicas[0];
        first.initialise().await.expect("the cluster bootstraps");
        first
            .propose(super::commands::initialise(), test_deadline())
            .await
            .expect("the proposal commits");
        for node in &nodes[1..] {
            first.add_learner(NodeId(*node), test_deadline()).await.expect("the learner is added");
        }
        let voters = nodes.iter().copied().map(NodeId).collect();
        first.set_voters(voters, test_deadline()).await.expect("the voters are set");
        // A commit needs only a majority, and followers apply it later than the leader.
        let formed = first.status().applied_index;
        wait_until("all replicas apply the first entries", || {
            replicas.iter().all(|replica| replica.status().applied_index >= formed)
        })
        .await;
        replicas
    }

    pub(super) fn replica(&self, node: u64) -> Replica {
        self.running[&node].replica.clone()
    }

    pub(super) fn address(&self, node: u64) -> String {
        self.addresses.peer_address(NodeId(node)).expect("the node has been started")
    }

    /// Cuts a node off from all others. It keeps running.
    pub(super) fn isolate(&self, node: u64) {
        self.running[&node].stop.cancel();
        self.rosters.values().for_each(|roster| roster.remove(node));
    }

    /// Cuts the link between two nodes.
    pub(super) fn cut(&self, one: u64, other: u64) {
        self.rosters[&one].remove(other);
        self.rosters[&other].remove(one);
    }

    /// Delays every message between nodes.
    pub(super) fn delay(&self, round_trip: Duration) {
        self.round_trips.keys().for_each(|node| self.delay_to(*node, round_trip));
    }

    /// Delays every message to a node.
    pub(super) fn delay_to(&self, node: u64, round_trip: Duration) {
        let millis = u64::try_from(round_trip.as_millis()).expect("the delay fits in u64");
        self.round_trips[&node].store(millis, Ordering::Relaxed);
    }

    /// Hides the member list, so that a starting node cannot ask its peers whether it has lost
    /// data.
    pub(super) fn hide_members(&self, hidden: bool) {
        self.addresses.hidden.store(hidden, Ordering::Relaxed);
    }

    pub(super) async fn stop(&mut self, node: u64) {
        let running_node = self.running.remove(&node).expect("the node is running");
        running_node.stop.cancel();
        running_node.replica.stop().await;
        // The server task may have been cancelled when the replica's runtime shut down.
        if let Err(error) = running_node.served.await {
            assert!(error.is_cancelled(), "{error}");
        }
    }

    /// Simulates a process kill: the node stops without flushing or transferring leadership.
    pub(super) fn kill(&mut self, node: u64) {
        let running_node = self.running.remove(&node).expect("the node is running");
        running_node.served.abort();
        running_node.replica.crash();
    }

    pub(super) fn peers(&self, node: u64) -> Peers {
        let identity = Arc::new(self.identities[&node].clone());
        let roster = Arc::new(self.rosters[&node].clone());
        let peers = match &self.memory {
            Some(memory) => memory.peers(identity, roster, Options::default()),
            None => Peers::new(identity, roster, Options::default()),
        };
        peers.expect("the identity and the options are valid")
    }

    async fn start(
        &mut self,
        node: u64,
        peers: Peers,
        recovered: RecoveredReplica,
    ) -> Result<(Replica, RecoveryReport), OpenError> {
        let stop = CancellationToken::new();
        let round_trip = Arc::clone(&self.round_trips[&node]);
        let extra_delay = Arc::clone(&self.extra_delay);
        let service =
            Arc::new(DelayedHandler { handler: recovered.handler(), round_trip, extra_delay });
        let runtime = recovered.runtime();
        let stopped = stop.clone();
        let (address, served) = if let Some(memory) = &self.memory {
            let address = format!("node {node}");
            let listener = memory.listen(&address);
            let serving = async move { peers.serve(listener, service, stopped).await };
            (address, runtime.spawn(serving))
        } else {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let address = listener.local_addr().expect("an address").to_string();
            let serving = async move { peers.serve(listener, service, stopped).await };
            (address, runtime.spawn(serving))
        };
        self.addresses.addresses.lock().expect("no panic").insert(node, address);
        let (replica, report) = recovered.start().await?;
        self.running.insert(node, RunningNode { replica: replica.clone(), stop, served });
        Ok((replica, report))
    }
}

/// Creates keys, starting with number 1, until a replica has purged its log beyond `index`. Returns
/// how many.
pub(super) async fn write_until_purged_past(leader: &Replica, purged: &Replica, index: u64) -> u64 {
    let mut deadline = test_deadline();
    let mut number = 0;
    while purged.status().purged_index <= index {
        // Start the timeout only once the log has passed `index`, because getting there depends on
        // machine speed.
        if leader.status().last_log_index <= index {
            deadline = test_deadline();
        }
        assert!(Instant::now() < deadline, "nothing is purged: {:?}", purged.status());
        number += 1;
        leader.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    number
}

/// Waits until one of the replicas reports that it is the leader, and returns it.
pub(super) async fn leader_of(replicas: &[Replica]) -> Replica {
    let mut result = None;
    wait_until("a replica is leader", || {
        result =
            replicas.iter().find(|replica| replica.status().role == crate::Role::Leader).cloned();
        result.is_some()
    })
    .await;
    result.expect("a leader was found")
}

/// Awaits a future, and fails the test if it takes longer than `seconds`.
pub(super) async fn with_timeout<T>(seconds: u64, awaited: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(seconds), awaited).await.expect("timed out")
}

pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("read succeeds").flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("copy succeeds");
        }
    }
}

/// Retries creating a key until one of the replicas is the leader and commits it.
pub(super) async fn commit_with_retry(replicas: &[Replica], number: u64) {
    let deadline = test_deadline();
    loop {
        let short_deadline = Instant::now() + Duration::from_secs(1);
        let Err(reason) =
            leader_of(replicas).await.propose(create_key(number), short_deadline).await
        else {
            return;
        };
        assert!(Instant::now() < deadline, "no commit before the deadline: {reason}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub(super) fn fenced_by(replica: &Replica) -> Option<u64> {
    replica.watch_fence().borrow().as_ref().map(|fence_reason| fence_reason.by.0)
}
