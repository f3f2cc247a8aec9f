//! Runs a Raft replica with a real disk and socket, but without the rest of the server.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use model::{
    AUDIT_FORMAT, BeginAudit, Change, ClusterCa, Command, CreateKey, Initialise, KeyChangeTarget,
    KeyTraits, Member, MembershipState, NewEpoch, Principal, RotateKey, SwitchFormat, Tick, Token,
    WrappedMaterial,
};
use model_types::{
    Algorithm, ClusterId, Epoch, KekId, KeyId, KeyName, Label, Lineage, MemberRole, Namespace,
    NodeId, OperationId, Purpose, Time, TokenId, Version,
};
use raft_store::{AddressBook, Config, Replica};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};
use transport::testing::{FixedRoster, SoftwareIdentity};
use transport::{CancellationToken, Identity, Options, Peers};
use trust::Operators;

const CLUSTER: ClusterId = ClusterId([7; 16]);
const LINEAGE: Lineage = Lineage([8; 16]);

/// The size of a wrapped AES-256 key.
const BLOB_BYTES: usize = 87;

/// File-based peer discovery: each replica writes its address and public key to a shared directory.
#[derive(Clone, Debug)]
pub struct PeerDiscovery {
    dir: PathBuf,
    roster: FixedRoster,
}

/// A running replica that accepts connections from its peers.
#[derive(Debug)]
pub struct BenchNode {
    pub replica: Replica,
    pub dir: PathBuf,
    stop: CancellationToken,
}

impl PeerDiscovery {
    pub fn at(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), roster: FixedRoster::default() }
    }

    fn discovery_file(&self, node: u64) -> PathBuf {
        self.dir.join(format!("n{node}.card"))
    }

    /// Waits until `node` has published its public key, and allows it to connect.
    ///
    /// # Panics
    ///
    /// Panics if the node's discovery file is malformed.
    pub async fn await_node(&self, node: u64) {
        let peer_info = loop {
            match fs::read(self.discovery_file(node)) {
                Ok(peer_info) => break peer_info,
                Err(_) => sleep(Duration::from_millis(20)).await,
            }
        };
        let (_, spki): (String, Vec<u8>) =
            serde_json::from_slice(&peer_info).expect("the discovery file is valid");
        self.roster.admit(node, &spki);
    }
}

impl AddressBook for PeerDiscovery {
    fn peer_address(&self, node: NodeId) -> Option<String> {
        let peer_info = fs::read(self.discovery_file(node.0)).ok()?;
        serde_json::from_slice::<(String, Vec<u8>)>(&peer_info).ok().map(|(address, _)| address)
    }

    /// Returns an empty list. A starting replica queries every listed member, which would distort
    /// the measured startup time.
    fn members(&self) -> Vec<NodeId> {
        Vec::new()
    }
}

impl BenchNode {
    /// Creates or reopens a replica, and returns it with the time that this took.
    ///
    /// # Panics
    ///
    /// Panics if the replica fails to start.
    pub async fn start(
        discovery: &PeerDiscovery,
        node: u64,
        adjust: impl FnOnce(&mut Config),
    ) -> (Self, Duration) {
        let identity = SoftwareIdentity::generate();
        let dir = discovery.dir.join(format!("n{node}"));
        let mut config = Config::new(&dir, NodeId(node), CLUSTER, LINEAGE);
        adjust(&mut config);
        let roster = Arc::new(discovery.roster.clone());
        let peers = Peers::new(Arc::new(identity.clone()), roster, Options::default());
        let peers = peers.expect("peers");
        let addresses = Arc::new(discovery.clone());
        let started_at = Instant::now();
        let replica = if dir.join("node.json").exists() {
            let opened = Replica::open(config, peers.clone(), addresses).await;
            opened.expect("opening succeeds").0
        } else {
            Replica::create(config, peers.clone(), addresses).await.expect("creation succeeds")
        };
        let elapsed = started_at.elapsed();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let peer_info =
            serde_json::to_vec(&(address, identity.spki())).expect("the value serializes");
        let temporary = discovery.dir.join(format!("n{node}.aside"));
        fs::write(&temporary, peer_info).expect("write succeeds");
        fs::rename(temporary, discovery.discovery_file(node)).expect("rename succeeds");
        let stop = CancellationToken::new();
        let service = Arc::new(replica.handler());
        let serving = {
            let stop = stop.clone();
            async move { peers.serve(listener, service, stop).await }
        };
        replica.runtime().spawn(serving);
        (Self { replica, dir, stop }, elapsed)
    }

    pub async fn stop(self) {
        self.stop.cancel();
        self.replica.stop().await;
    }
}

/// Commits a command, asserts that it succeeded, and returns its latency.
pub async fn commit_command(node: &BenchNode, command: Command) -> Duration {
    let started_at = Instant::now();
    let committed =
        node.replica.propose(command, long_deadline()).await.expect("the proposal commits");
    assert!(committed.outcome.is_ok(), "{:?}", committed.outcome);
    started_at.elapsed()
}

/// Returns a deadline long enough for any replica operation in the benchmarks.
pub fn long_deadline() -> Instant {
    Instant::now() + Duration::from_mins(5)
}

/// Returns the current wall-clock time.
///
/// # Panics
///
/// Panics if the system clock is out of range.
pub fn now() -> Time {
    let since = std::time::SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970");
    Time(u64::try_from(since.as_millis()).expect("the time fits in u64"))
}

/// Derives an ID that looks random, like a real one, but is the same in every benchmark process.
fn id(kind: u64, number: u64) -> [u8; 16] {
    let mix = |mut x: u64| {
        x ^= x >> 33;
        x = x.wrapping_mul(0xff51_afd7_ed55_8ccd);
        x ^= x >> 33;
        x = x.wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        x ^ (x >> 33)
    };
    let seed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(kind);
    let mut id = [0; 16];
    id[..8].copy_from_slice(&mix(seed).to_be_bytes());
    id[8..].copy_from_slice(&mix(!seed).to_be_bytes());
    id
}

fn blob(number: u64, version: u32) -> Vec<u8> {
    (0..).flat_map(|part| id(u64::from(version) << 8 | part, number)).take(BLOB_BYTES).collect()
}

/// Wraps a state machine change in a Raft command, as if a client had requested it. `number` must
/// be unique, because the command's ID is derived from it.
pub(crate) fn client_command(number: u64, change: Change) -> Command {
    Command {
        at: now(),
        operation: OperationId(id(1, number)),
        by: Principal::Token(TokenId(id(4, 1))),
        idempotency: None,
        attribution: None,
        change,
    }
}

pub fn key_id(key: u64) -> KeyId {
    KeyId(id(2, key))
}

fn name(key: u64) -> KeyName {
    let name = format!("tenant-{:03}.orders-{key:07}", key % 997);
    KeyName::new(name).expect("the value is valid")
}

/// Builds the command that creates benchmark key number `key`. `number` must be unique per command.
pub fn create_key(number: u64, key: u64) -> Command {
    client_command(number, Change::from(new_key(key, Namespace::default(), name(key))))
}

/// Builds the command that rotates benchmark key number `key`, whose current version is `from`.
pub fn rotate_key(number: u64, key: u64, from: u32) -> Command {
    let target =
        KeyChangeTarget { namespace: Namespace::default(), name: name(key), revision: None };
    let wrapped = WrappedMaterial { epoch: Epoch(1), blob: blob(key, from + 1) };
    client_command(number, Change::from(RotateKey { target, from: Version(from), wrapped }))
}

/// Returns the commands that enable the audit log, after which every change produces an audit leaf.
pub fn begin_audit() -> [Command; 2] {
    let begin = BeginAudit { name: "strongroom".into(), segment_level: 16 };
    [SwitchFormat { to: AUDIT_FORMAT }.into(), begin.into()]
        .map(|change| Command { by: Principal::Cluster, ..client_command(u64::MAX, change) })
}

/// Builds a command that advances the cluster's replicated clock to the current time.
pub fn tick(number: u64) -> Command {
    let readings = BTreeMap::from([(NodeId(1), now())]);
    Command { by: Principal::Cluster, ..client_command(number, Change::from(Tick { readings })) }
}

/// Returns the primary version of benchmark key number `key`, or `None` if it does not exist.
///
/// # Panics
///
/// Panics if the records cannot be read.
pub fn version(records: &impl model::Records, key: u64) -> Option<u32> {
    let record = model::view::key(records, &Namespace::default(), &name(key));
    record.expect("read succeeds").map(|key| key.primary.0)
}

pub(crate) fn new_key(key: u64, namespace: Namespace, name: KeyName) -> CreateKey {
    CreateKey {
        namespace,
        name,
        id: key_id(key),
        algorithm: Algorithm::Aes256Gcm,
        purpose: Purpose::EncryptDecrypt,
        description: String::new(),
        labels: BTreeMap::from(
            [("team", "payments")].map(|(name, value)| (label(name), label(value))),
        ),
        rotation_period: None,
        traits: KeyTraits::default(),
        deletion_protection: false,
        wrapped: WrappedMaterial { epoch: Epoch(1), blob: blob(key, 1) },
    }
}

fn label(text: &str) -> Label {
    Label::value(text).expect("the value is valid")
}

/// Builds the command that bootstraps a single-node cluster.
///
/// # Panics
///
/// Panics only if the hard-coded names are invalid.
pub fn initialise() -> Command {
    let node = NodeId(1);
    let ca = KeyName::new("ca").expect("the key name is valid");
    let first = Initialise {
        cluster: CLUSTER,
        lineage: LINEAGE,
        operators: Operators { keys: vec![[0; 32]], threshold: 1 },
        member: Member {
            node,
            name: "n1".into(),
            statement: Vec::new(),
            signatures: Vec::new(),
            api_address: "127.0.0.1:1".into(),
            peer_address: "127.0.0.1:2".into(),
            zone: None,
            role: MemberRole::Voter,
            standing: MembershipState::Admitted,
            joined_at: now(),
        },
        epoch: NewEpoch {
            epoch: Epoch(1),
            kek: KekId(id(3, 1)),
            shares: BTreeMap::from([(node, vec![1; 384])]),
            canary: vec![2; 64],
            made_by: node,
        },
        token: Token {
            id: TokenId(id(4, 1)),
            name: "bootstrap".into(),
            digest: [3; 32],
            roles: std::collections::BTreeSet::new(),
            created_at: now(),
            expires_at: None,
        },
        authority: ClusterCa { certificate_pem: String::new(), key: ca.clone() },
        authority_key: new_key(u64::MAX, Namespace::system(), ca),
    };
    Command { by: Principal::Cluster, ..client_command(u64::MAX, Change::from(first)) }
}
