//! Tests what the cluster does when one replica's state differs from the others'.

use backup_service::BackupReason;
use backup_store::Selection;
use model::Records;
use model_types::LongWait;
use raft_store::BarrierError;

use super::backups::BackupCluster;
use super::*;

/// No release uses this table, so the record changes nothing but the digest.
const EXTRA_RECORD: [u8; 1] = [0xff];

impl TestCluster {
    /// Stops a node and adds a record to its state.
    async fn stop_and_change(&mut self, node: NodeId) -> RestartInfo {
        let stopped = self.stop_node(node).await;
        let dir = self.dir.path().join(&stopped.me.name);
        let config = raft_store::Config::new(dir, node, stopped.cluster, stopped.pinned.lineage);
        raft_store::testing::put_record(&config, EXTRA_RECORD.to_vec(), vec![1]);
        stopped
    }

    async fn start_again(&mut self, stopped: &RestartInfo) {
        self.restart_node(stopped, "127.0.0.1:0").await;
    }

    fn diverged(&self) -> Vec<NodeId> {
        let diverged = self.nodes.values().filter(|node| node.replica().is_diverged());
        diverged.map(TestNode::node_id).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_replica_is_named_only_by_a_majority_and_then_only_votes() {
    LongWait::set_divisor(25.try_into().unwrap());
    let mut cluster = TestCluster::three_nodes().await;
    let [leader, changed, third] = cluster.leader_first();
    let changed_info = cluster.stop_and_change(changed).await;
    let third_info = cluster.stop_node(third).await;
    cluster.start_again(&changed_info).await;
    let is_undecided = |cluster: &TestCluster| {
        [leader, changed].iter().all(|node| cluster.warnings_of(*node).contains("no majority"))
    };
    cluster.wait_until("both report a difference", is_undecided).await;
    assert_eq!(cluster.diverged(), []);

    cluster.start_again(&third_info).await;
    let is_named = |cluster: &TestCluster| {
        cluster.warnings_of(changed).contains("join --replace")
            && [leader, third]
                .iter()
                .all(|node| !cluster.warnings_of(*node).contains("state.digest"))
            && cluster.try_leader().is_some_and(|leader| leader.node_id() != changed)
    };
    cluster.wait_until("only the changed member is named", is_named).await;
    cluster.create_key("before").await;
    let finding = cluster.finding("state_mismatch").await.unwrap();
    assert_eq!(finding.severity, values::Severity::Serious);
    assert!(finding.message.starts_with(&format!("Node n{changed} ")), "{}", finding.message);

    // It remembers that without a majority, and its vote keeps the cluster running.
    let stopped = cluster.stop_node(changed).await;
    cluster.stop_node(third).await;
    cluster.start_again(&stopped).await;
    assert_eq!(cluster.diverged(), [changed]);
    cluster.create_key("after").await;
    let node = &cluster.nodes[&changed.0];
    assert!(!node.condition.is_ready() && !node.condition.is_fit_to_lead());
    let context = cluster.request_context(Action::MakeBackup);
    let recipient = crypto::backup::Identities::generate().recipients()[0].to_string();
    let download = node.backups.service().stream(&context, &[recipient], None).await;
    assert!(matches!(download, Err(Error::NotLeader { .. })), "{download:?}");

    // If it is made the leader, it hands over.
    let term = cluster.leader().replica().status().term;
    let deadline = Instant::now() + TEST_TIMEOUT;
    drop(cluster.leader().replica().transfer_leader(changed, deadline).await);
    let has_returned = |cluster: &TestCluster| {
        let leader = &cluster.nodes[&leader.0];
        leader.is_leader() && leader.replica().status().term >= term + 2
    };
    cluster.wait_until("the healthy node leads again", has_returned).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_leader_serves_nothing() {
    let cluster = TestCluster::single_node().await;
    cluster.wait_until("the node is steady", |cluster| cluster.is_steady(1)).await;
    cluster.create_key("k").await;
    let node = cluster.leader();
    let deadline = Instant::now() + TEST_TIMEOUT;
    node.replica().mark_diverged(1).unwrap();
    assert!(matches!(cluster.try_encrypt("k").await, Err(Error::NotLeader { .. })));
    assert!(matches!(node.replica().barrier(deadline).await, Err(BarrierError::NotLeader { .. })));
    let proposed =
        node.handles.system.commit(model::SwitchFormat { to: model::FORMAT }, deadline).await;
    assert!(matches!(proposed, Err(Error::NotLeader { .. })), "{proposed:?}");
    assert_eq!(node.handles.local.time_since_leader_contact(), None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_a_changed_replica_is_replaced() {
    let mut test = BackupCluster::start(&["backups"; 3]).await;
    let [_, changed, third] = test.cluster.leader_first();
    let changed_info = test.cluster.stop_and_change(changed).await;
    let third_info = test.cluster.stop_node(third).await;
    test.cluster.start_again(&changed_info).await;
    test.cluster.create_key("first").await;
    let backups = test.cluster.nodes[&changed.0].backups.clone();
    let has_extra_record = |test: &BackupCluster| {
        let backup = test.read("backups", Selection::default()).ok()?;
        Some(backup.records.get(&EXTRA_RECORD).unwrap().is_some())
    };
    backups.begin(BackupReason::NewChain).unwrap();
    let is_written =
        |_: &TestCluster| !backups.status().running && has_extra_record(&test) != Some(false);
    test.cluster.wait_until("the backup is wrong", is_written).await;

    LongWait::set_divisor(25.try_into().unwrap());
    test.cluster.start_again(&third_info).await;
    test.cluster.wait_until("the member is named", |cluster| cluster.diverged() == [changed]).await;
    test.cluster.create_key("second").await;
    let is_replaced = |_: &TestCluster| {
        has_extra_record(&test) == Some(false) && test.stored_keys("backups").len() == 2
    };
    test.cluster.wait_until("a healthy member has written a backup", is_replaced).await;

    backups.begin(BackupReason::Schedule).unwrap();
    test.cluster.wait_until("the attempt has ended", |_| !backups.status().running).await;
    assert!(backups.status().failed.unwrap().1.contains("state differs"));
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_writer_is_replaced_although_its_digests_agree_again() {
    LongWait::set_divisor(25.try_into().unwrap());
    let test = BackupCluster::start(&["a", "b", "c"]).await;
    let writer = |cluster: &TestCluster| {
        let progress = cluster.try_leader()?.replica().read(|view| view::backup_progress(view));
        Some(progress.unwrap()?.head?.writer)
    };
    let diverged = writer(&test.cluster).unwrap();
    test.cluster.nodes[&diverged.0].replica().mark_diverged(1).unwrap();
    let is_replaced = |cluster: &TestCluster| writer(cluster).is_some_and(|node| node != diverged);
    test.cluster.wait_until("a healthy member writes the backup", is_replaced).await;
    test.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_replicas_keep_digests_at_the_same_indexes() {
    let cluster = TestCluster::three_nodes().await;
    let system = &cluster.leader().handles.system;
    let deadline = Instant::now() + TEST_TIMEOUT;
    let switch = |_| system.propose(model::SwitchFormat { to: model::FORMAT }, deadline);
    futures_util::future::try_join_all((0..600).map(switch)).await.unwrap();
    let mut all = Vec::new();
    for node in cluster.nodes.values() {
        node.replica().wait_applied(512, deadline).await.unwrap();
        let digests = node.replica().digests();
        all.push([digests[&256], digests[&512]]);
    }
    assert!(all.iter().all(|digests| *digests == all[0]) && all[0][0] != all[0][1]);
    cluster.stop().await;
}
