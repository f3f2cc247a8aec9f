//! Tests upgrading the state format in a cluster whose members support different formats.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use model::{BeginAccess, BeginAudit, Change, FORMAT_SERVED, SwitchFormat};
use tokio::task::JoinHandle;

use super::*;

impl TestCluster {
    fn format(&self, node: u64) -> u16 {
        let result = self.nodes[&node].replica().read(|view| view::cluster(view));
        result.unwrap().map_or(0, |cluster| cluster.format)
    }

    /// Restarts a node on its existing data, supporting state formats up to `format_max`.
    async fn restart(&mut self, id: u64, format_max: u16) {
        let node = self.nodes.remove(&id).unwrap();
        let NodeInfo { name, api_address, peer_address, zone, .. } =
            node.handles.local.node().clone();
        let me = JoiningNode {
            name: name.clone(),
            api_address,
            peer_address,
            zone,
            format_max,
            replace: false,
        };
        let pinned = node.roster.pinned().as_ref().clone();
        let (cluster, members) = node
            .replica()
            .read(|view| (view::cluster(view).unwrap().unwrap().id, view::members(view).unwrap()));
        node.stop().await;
        let listener = TcpListener::bind(&me.peer_address).await.unwrap();
        let slot = open_slot(self.dir.path(), &name);
        let roster = Roster::new(NodeId(id), pinned, members);
        let home = self.dir.path().join(&name);
        let restarted =
            assemble(home, slot, &me, NodeId(id), cluster, roster, Network::Loopback(listener))
                .await
                .unwrap();
        self.nodes.insert(id, restarted);
    }

    /// Waits until all nodes are at the same log index, and asserts that their state digests match.
    async fn assert_digests_match(&self) {
        let digests = || -> Vec<_> {
            let statuses = self.nodes.values().map(|node| node.replica().status());
            statuses.map(|status| status.state_digest).collect()
        };
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let current = digests();
            if current.iter().all(|digest| digest.index == current[0].index) {
                assert!(current.iter().all(|digest| digest == &current[0]), "{current:?}");
                return;
            }
            assert!(
                Instant::now() < deadline,
                "the nodes never reached the same index: {current:?}"
            );
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Starts a background task that keeps creating keys on whichever of `nodes` is the leader.
    fn load(&self, nodes: &[u64]) -> Load {
        let end = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicU64::new(0));
        let clone = |node: &TestNode| (node.handles.clone(), node.keys.clone());
        let services: Vec<_> = nodes.iter().map(|id| clone(&self.nodes[id])).collect();
        let credential = self.request_context(Action::CreateKey);
        let work = tokio::spawn({
            let end = Arc::clone(&end);
            let done = Arc::clone(&done);
            async move {
                for number in 0.. {
                    if end.load(Ordering::Relaxed) {
                        return;
                    }
                    let mut operation = [1; 16];
                    operation[..8].copy_from_slice(&u64::to_be_bytes(number));
                    let deadline = Instant::now() + Duration::from_secs(2);
                    let operation = OperationId(operation);
                    let new = default_key(&format!("load-{number}"));
                    let attributes = RequestAttributes::from(&new.name);
                    let mut context =
                        RequestContext { attributes, operation, deadline, ..credential.clone() };
                    let leader = services.iter().find(|(handles, _)| handles.local.is_leader());
                    let created = match leader {
                        Some((_, keys)) => keys.create_key(&mut context, &new).await,
                        None => Err(Error::NotLeader { leader: None }),
                    };
                    match created {
                        Ok(_) => drop(done.fetch_add(1, Ordering::Relaxed)),
                        Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                    }
                }
            }
        });
        Load { end, done, work }
    }
}

struct Load {
    end: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    work: JoinHandle<()>,
}

impl Load {
    async fn wait_for_more(&self, count: u64) {
        let from = self.done.load(Ordering::Relaxed);
        let deadline = Instant::now() + TEST_TIMEOUT;
        while self.done.load(Ordering::Relaxed) < from + count {
            assert!(Instant::now() < deadline, "the workload made no progress");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn end(self) {
        self.end.store(true, Ordering::Relaxed);
        self.work.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_format_is_switched_when_the_last_member_reads_it() {
    let mut cluster = TestCluster::single_node_with_format(FORMAT_SERVED).await;
    cluster.admit("n2").await;
    cluster.admit("n3").await;
    cluster.wait_until("three vote and hold one epoch", |cluster| cluster.is_steady(3)).await;
    cluster
        .leader()
        .leadership
        .transfer(&mut cluster.request_context(Action::TransferLeader), Some(NodeId(2)))
        .await
        .unwrap();
    cluster.wait_until("another leads", |cluster| cluster.nodes[&2].is_leader()).await;

    // Two members support the newer state format and one does not. The cluster must keep working on
    // the old format.
    let load = cluster.load(&[2, 3]);
    load.wait_for_more(20).await;
    // Wait longer than the leader's interval for polling the supported formats.
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    assert_eq!([1, 2, 3].map(|node| cluster.format(node)), [FORMAT_SERVED; 3]);
    load.end().await;
    cluster.assert_digests_match().await;

    let load = cluster.load(&[2, 3]);
    load.wait_for_more(10).await;
    Box::pin(cluster.restart(1, model::FORMAT)).await;
    cluster
        .wait_until("all nodes use the newer format", |cluster| {
            [1, 2, 3].iter().all(|node| cluster.format(*node) == model::FORMAT)
        })
        .await;
    load.wait_for_more(20).await;
    load.end().await;
    cluster.wait_until("node 1 has rejoined", |cluster| cluster.is_steady(3)).await;
    cluster.assert_digests_match().await;

    // After the switch, a node limited to the old state format can neither join nor restart.
    let old = JoiningNode { format_max: FORMAT_SERVED, ..joining_node("n4", &listener().await) };
    let slot = open_slot(cluster.dir.path(), "n4");
    let addresses = [cluster.leader().handles.local.node().peer_address.clone()];
    let text = cluster.join_token().await;
    let rejected =
        join(&slot, &text, &addresses, &old, Instant::now() + TEST_TIMEOUT, |_| ()).await;
    let Err(JoinError::Rejected(reason)) = rejected else { panic!("{rejected:?}") };
    let newest = model::FORMAT;
    let expected =
        format!("format {newest} is in force, this node reads up to format {FORMAT_SERVED}");
    assert!(reason.starts_with(&expected), "{reason}");
    slot.close().await;

    let node = cluster.nodes.remove(&1).unwrap();
    let id = node.replica().read(|view| view::cluster(view).unwrap().unwrap().id);
    let pinned = node.roster.pinned().as_ref().clone();
    let peers = node.peers.clone();
    node.stop().await;
    let home = cluster.dir.path().join("n1");
    let config = raft_store::Config::new(home, NodeId(1), id, pinned.lineage);
    let config = raft_store::Config { segment_bytes: 1 << 20, format_max: FORMAT_SERVED, ..config };
    let roster = Arc::new(Roster::new(NodeId(1), pinned, vec![]));
    let rejected = Replica::open(config, peers, roster).await.map(drop).unwrap_err();
    // A node that supports only the older state format must refuse to open the upgraded data, whether the
    // upgrade has been applied or is still only in its Raft log.
    assert!(rejected.to_string().contains("reads up to format 7"), "{rejected}");
    cluster.stop().await;
}

async fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_uses_the_newest_format() {
    let cluster = TestCluster::single_node().await;
    assert_eq!(cluster.format(1), model::FORMAT);
    cluster.stop().await;
}

/// A leader can die after any step. Its successor finds the steps that it had committed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_continues_after_any_step() {
    let pipeline::AuditLogOptions { name, segment_level } = pipeline::AuditLogOptions::default();
    let steps: [Change; 3] = [
        SwitchFormat { to: FORMAT_SERVED }.into(),
        BeginAudit { name, segment_level }.into(),
        BeginAccess { minting: Minting::Open }.into(),
    ];
    for done in 0..=steps.len() {
        let cluster = TestCluster::bootstrap(model::FORMAT, async |environment, replica, plan| {
            let deadline = Instant::now() + TEST_TIMEOUT;
            let committed = steps[..done].to_vec();
            bootstrap::initialise(environment, replica, plan, committed, deadline).await.unwrap();
        });
        let cluster = cluster.await;
        let is_done = |cluster: &TestCluster| {
            cluster.nodes[&1].condition.can_serve() && cluster.format(1) == model::FORMAT
        };
        cluster.wait_until("the node serves in the newest format", is_done).await;
        let access = cluster.nodes[&1].replica().read(|view| view::access(view)).unwrap();
        assert_eq!(access.map(|access| access.minting), Some(Minting::Open), "after {done} steps");
        let new = default_key("k");
        let create = async |context: &mut _| cluster.keys().create_key(context, &new).await;
        let context = cluster.key_context(Action::CreateKey, "k");
        cluster.leader().with_retries(context, create).await.unwrap();
        cluster.stop().await;
    }
}
