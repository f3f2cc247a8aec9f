//! Bootstraps the node, and controls its clock.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use access::Access;
use cluster::{ClusterServices, FIRST_NODE, Naming, Newcomer, Roster, SlotIdentity, Warnings};
use crypto::sign::OperatorKey;
use custody::{CacheOptions, Keys};
use decision::{AuditShape, Consent, Lane, NodeInfo, Seams};
use domain::{Tick, view};
use edge::Services;
use ledger::Ledger;
use outbound::{Folder, Hosts};
use peers::Peers;
use peers::testing::MemoryNetwork;
use raft_store::Replica;
use tempfile::TempDir;
use terms::{ClusterId, Minting, Span, Time};
use tokio::runtime::Runtime;
use tokio::time::Instant;
use trust::signature::{MEMBER, SETTINGS};
use trust::{Loosening, Operators, Pinned, SettingsStatement};
use wrapping::Unwrapper;

use crate::environment::{EmptyDisk, ManualClock, NoApi, SystemEntropy};

/// Only ends a test that hangs, so it is long enough for an overloaded machine.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The choices that are made when the cluster is bootstrapped.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub minting: Minting,
    /// A segment of the audit log has 2 to the power of this many leaves.
    pub segment_level: u32,
    /// The state format. An older one stands for a cluster whose upgrade is not finished.
    pub format: u16,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            minting: Minting::Within,
            segment_level: AuditShape::default().segment_level,
            format: domain::FORMAT,
        }
    }
}

/// The only node of a new cluster. It runs no background task unless the test starts one.
#[derive(Debug)]
pub struct TestNode {
    runtime: Runtime,
    pub(crate) parts: Parts,
    clock: Arc<ManualClock>,
    operator: OperatorKey,
    /// Declared last, so that it is removed after the runtime has stopped.
    dir: TempDir,
}

#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) services: Services,
    pub(crate) ledger: Ledger,
    pub(crate) bootstrap_token: String,
    cluster: ClusterId,
    lane: Lane,
    unwrapper: Unwrapper,
    keys: Keys,
    peers: Peers,
    roster: Arc<Roster>,
}

impl TestNode {
    pub fn start() -> Self {
        Self::start_with(Options::default())
    }

    pub fn start_with(options: Options) -> Self {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let (dir, clock) = (tempfile::tempdir().unwrap(), Arc::new(ManualClock::new()));
        let seams = Seams::new(clock.clone(), Arc::new(SystemEntropy));
        let operator = OperatorKey::generate().unwrap();
        let parts = runtime.block_on(bootstrap(dir.path(), seams, &operator, options));
        Self { runtime, parts, clock, operator, dir }
    }

    pub fn now(&self) -> Time {
        self.parts.lane.now()
    }

    pub fn advance(&self, span: Span) {
        self.advance_to(self.now().plus(span));
    }

    /// Sets the node's clock and the time of the log, and applies the key dates and destructions that are due.
    pub fn advance_to(&self, time: Time) {
        self.set_clock(time);
        let lane = self.lane();
        // One tick handles a limited number of keys.
        wait_until("nothing is due", &|| {
            let tick = Tick { readings: BTreeMap::from([(FIRST_NODE, time)]) };
            self.block_on(lane.propose_as_cluster(tick, deadline())).unwrap().unwrap();
            lane.replica().read(|view| {
                !view::has_dates_due(view, time).unwrap()
                    && view::destructions_due(view, time, 1).unwrap().is_empty()
            })
        });
    }

    /// Sets only the node's clock, as between two ticks of a server. Nothing can be committed while the clock is
    /// more than [`domain::MAX_JUMP`] ahead of the log.
    pub fn set_clock(&self, time: Time) {
        assert!(time >= self.now(), "the clock must not go back");
        self.clock.set(time);
    }

    /// Starts the background task of the key service, which rotates keys that are due.
    pub fn start_key_maintenance(&self) {
        self.runtime.spawn(self.parts.keys.clone().keep());
    }

    /// The operator's signature for a change that no token may make alone.
    pub fn consent(&self, allows: Loosening) -> Consent {
        let statement = trust::encode(&SettingsStatement {
            lineage: self.lane().lineage(),
            cluster: self.parts.cluster,
            allows: vec![allows],
            expires_at: self.now().plus(Span::from_hours(1)),
        });
        Consent { signatures: self.operator.sign(SETTINGS, &statement).to_vec(), statement }
    }

    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    pub fn lane(&self) -> &Lane {
        &self.parts.lane
    }

    pub fn unwrapper(&self) -> &Unwrapper {
        &self.parts.unwrapper
    }

    pub fn peers(&self) -> &Peers {
        &self.parts.peers
    }

    pub fn roster(&self) -> &Arc<Roster> {
        &self.parts.roster
    }

    /// Where file sinks may write.
    pub fn sink_folder(&self) -> Folder {
        sink_folder(self.dir.path())
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.block_on(async {
            self.lane().replica().clone().stop().await;
            self.unwrapper().slot().clone().close().await;
        });
    }
}

/// Waits for the effect of a background task.
#[track_caller]
pub fn wait_until(what: &str, condition: &dyn Fn() -> bool) {
    let deadline = deadline();
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(crate) fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

fn sink_folder(dir: &Path) -> Folder {
    let home = dir.join("sinks");
    Folder { bound: home.clone(), home, guarded: Vec::new(), free_min: 0 }
}

async fn bootstrap(dir: &Path, seams: Seams, operator: &OperatorKey, options: Options) -> Parts {
    let slot = hsm::testing::in_memory(hsm::Options { workers: 1, ..hsm::Options::default() });
    let member = Newcomer {
        name: "n1".into(),
        api_address: "https://n1.test:8443".into(),
        peer_address: "n1.test:8444".into(),
        zone: None,
        format_max: domain::FORMAT,
        replace: false,
    };
    let prepared = cluster::prepare(&seams, &slot, &member).await.unwrap();
    let operators = Operators { keys: vec![operator.public().0], threshold: 1 };
    let signature = operator.sign(MEMBER, &prepared.statement.to_bytes());
    let genesis =
        cluster::found(&seams, &slot, &member, &prepared, operators, &signature).await.unwrap();

    let roster =
        Arc::new(Roster::new(FIRST_NODE, genesis.pinned.clone(), vec![genesis.member.clone()]));
    let identity = Arc::new(SlotIdentity::new(slot.clone(), prepared.statement.identity));
    let peers = MemoryNetwork::default()
        .peers(identity, roster.clone(), peers::Options::default())
        .unwrap();
    let config = raft_store::Config {
        segment_bytes: 1 << 20,
        space: Arc::new(EmptyDisk),
        ..raft_store::Config::new(
            dir.join("replica"),
            FIRST_NODE,
            genesis.cluster,
            roster.lineage(),
        )
    };
    let replica = Replica::create(config, peers.clone(), roster.clone()).await.unwrap();
    roster.attach(replica.state());
    cluster::start(&seams, &replica, &genesis, options.format, options.minting, TIMEOUT)
        .await
        .unwrap();

    let info = NodeInfo {
        id: FIRST_NODE,
        name: member.name,
        api_address: member.api_address,
        peer_address: member.peer_address,
        zone: None,
        version: "test".into(),
        format_max: domain::FORMAT,
        audit: Some(AuditShape { segment_level: options.segment_level, ..AuditShape::default() }),
    };
    let lane = Lane::new(replica, info, roster.lineage(), seams);
    lane.watch_leader().wait_for(Option::is_some).await.unwrap();
    assert!(lane.has_log(deadline()).await.unwrap());
    lane.learn_recent_uses().await;
    let unwrapper = Unwrapper::new(slot);
    // In a server the KEK reconciler reports this. The slot has just generated the only KEK.
    unwrapper.tell(true, true);

    // An empty list of hosts: no issuer, sink or witness is reachable.
    let hosts = Hosts(Some(Vec::new()));
    let cache = CacheOptions { keys: 100, ..CacheOptions::default() };
    let keys = Keys::new(lane.clone(), unwrapper.clone(), cache);
    let pinned = roster.pinned();
    let access = Access::new(
        lane.clone(),
        access::Options { hosts: hosts.clone(), ..access::Options::default() },
        Arc::new(move || Pinned::clone(&pinned)),
    );
    let pinned = roster.pinned();
    let members = ledger::Members {
        peers: peers.clone(),
        addresses: roster.clone(),
        operators: Arc::new(move || pinned.clone()),
    };
    let ledger = Ledger::new(
        lane.clone(),
        unwrapper.clone(),
        members,
        ledger::Options {
            bytes_max: None,
            folder: sink_folder(dir),
            hosts,
            proxy: None,
            witness_proxy: None,
            client_certificate: None,
        },
    );
    let cluster = ClusterServices::new(
        lane.clone(),
        unwrapper.clone(),
        peers.clone(),
        roster.clone(),
        Warnings::default(),
        Naming { configured: Vec::new(), probe: Arc::new(NoApi) },
    );
    Parts {
        services: Services::new(lane.clone(), keys.clone(), access, cluster, ledger.clone()),
        ledger,
        bootstrap_token: genesis.token,
        cluster: genesis.cluster,
        lane,
        unwrapper,
        keys,
        peers,
        roster,
    }
}
