//! Tests arbiters, standbys and the preferred zone.

use model::SetRole;

use super::*;
use crate::protocol::MemberRequest;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

impl TestCluster {
    /// Starts the voters n1 and n2, and n3 with this role.
    async fn two_voters_and(role: MemberRole) -> Self {
        let mut cluster = Self::single_node().await;
        cluster.admit_with("n2", MemberRole::Voter, |me| me.zone = Some("b".into())).await;
        let configure = |me: &mut JoiningNode| {
            if role == MemberRole::Arbiter {
                me.api_address.clear();
            }
        };
        cluster.admit_with("n3", role, configure).await;
        cluster
            .status_when(|status| {
                status.nodes.iter().all(|node| {
                    node.is_dependable() && node.votes != (node.role == MemberRole::Learner)
                }) && status.kek.rewrapped == status.kek.total
            })
            .await;
        cluster
    }

    /// Waits until a leader that can serve reports a status for which `is_done` holds.
    async fn status_when(&self, is_done: impl Fn(&ClusterStatus) -> bool) -> ClusterStatus {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut last = None;
        loop {
            if let Some(leader) =
                self.nodes.values().find(|node| node.condition.health().role == Role::Leader)
            {
                let shown =
                    leader.overview.show(&mut self.request_context(Action::ShowCluster)).await;
                last = shown.ok().map(|response| response.value);
            }
            if let Some(status) = last.take_if(|status| is_done(status)) {
                return status;
            }
            assert!(Instant::now() < deadline, "{last:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Changes a role, and follows the leader as the gateway does.
    async fn set_role(&self, node: NodeId, role: MemberRole, force: bool) -> Result<(), String> {
        let action =
            if role == MemberRole::Voter { Action::PromoteNode } else { Action::DemoteNode };
        loop {
            let leader = &self.nodes[&self.status_when(|_| true).await.leader.unwrap().0];
            match leader
                .members
                .set_role(&mut self.request_context(action), SetRole { node, role }, force)
                .await
            {
                Err(Error::NotLeader { .. }) => {}
                result => return result.map(drop).map_err(|error| error.to_string()),
            }
        }
    }

    /// Returns the voter of n1 and n2 that leads, and the other one.
    fn leader_and_follower(&self) -> (NodeId, NodeId) {
        if self.leader().node_id() == N1 { (N1, N2) } else { (N2, N1) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arbiter_gets_no_kek_certificate_token_or_transfer() {
    let cluster = TestCluster::two_voters_and(MemberRole::Arbiter).await;
    let leader = cluster.leader();
    let arbiter = &cluster.nodes[&3];
    leader.kek.rotate(&mut cluster.request_context(Action::RotateKek)).await.unwrap();
    let status = cluster.status_when(|status| status.kek.pending.is_none()).await;
    assert_eq!((status.kek.copies, status.survives.nodes), (2, 1));
    for epoch in leader.replica().read(|view| view::epochs(view)).unwrap() {
        assert!(!epoch.shares.contains_key(&N3));
        assert!(!arbiter.unwrapper.slot().has_kek(hsm::KekId(epoch.kek.0)).await.unwrap());
    }
    let record = leader.replica().read(|view| view::member(view, N3)).unwrap().unwrap();
    let changed = model::Member { role: MemberRole::Voter, ..record };
    assert_eq!(
        changed.verified(&leader.roster.pinned()),
        Err(trust::StatementError::RoleMismatch(MemberRole::Voter))
    );

    let spki = leader.roster.peer(N3).unwrap().statement.identity;
    let certify = MemberRequest::Certify { spki, names: Vec::new() };
    let refused = arbiter.peer_client().request(leader.node_id(), certify, TEST_TIMEOUT).await;
    assert_eq!(refused.unwrap_err(), Error::Internal(Error::Forbidden.to_string()));
    let transfer = leader
        .leadership
        .transfer(&mut cluster.request_context(Action::TransferLeader), Some(N3))
        .await;
    assert!(transfer.unwrap_err().to_string().contains("it is an arbiter"));

    // The arbiter's address comes first, and must be skipped before the token is sent.
    let me = joining_node("n4", &TcpListener::bind("127.0.0.1:0").await.unwrap());
    let token = cluster.join_token_for(MemberRole::Arbiter).await;
    let slot = open_slot(cluster.dir.path(), "n4");
    let mut progress = Vec::new();
    let deadline = Instant::now() + TEST_TIMEOUT;
    let joined =
        join(&slot, &token, &cluster.addresses(), &me, deadline, |step| progress.push(step)).await;
    assert!(format!("{progress:?}").contains("must not see join tokens"), "{progress:?}");
    assert!(joined.unwrap_err().to_string().contains("admits only arbiters"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn arbiter_updates_a_lagging_voter_and_hands_over_despite_its_failed_hsm() {
    let mut cluster = TestCluster::two_voters_and(MemberRole::Arbiter).await;
    let (lost, survivor) = cluster.leader_and_follower();
    cluster
        .wait_until("every node has a fallback key", |cluster| {
            cluster.nodes.values().all(|node| node.roster.delegates().signed().is_some())
        })
        .await;
    // Only the connections for these RPCs are open when the HSM fails, not those for Raft.
    cluster.nodes[&3].peers.disconnect(survivor.0);
    cluster.nodes[&survivor.0].peers.disconnect(3);
    for (from, to) in [(N3, survivor), (survivor, N3)] {
        cluster.nodes[&from.0]
            .peer_client()
            .call(to, &MemberRequest::Clock, TEST_TIMEOUT)
            .await
            .unwrap();
    }
    cluster.nodes[&survivor.0].cut_links.set([(lost, Vec::new())].into_iter(), false);
    cluster.unplug_hsm(survivor);
    cluster
        .wait_until("the HSM has failed", |cluster| !cluster.health(survivor.0).hsm_healthy)
        .await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    let last_index = |node: NodeId| cluster.nodes[&node.0].replica().status().last_log_index;
    assert!(last_index(survivor) < last_index(N3));

    cluster.stop_node(lost).await;
    cluster
        .wait_until("the survivor leads", |cluster| cluster.nodes[&survivor.0].is_leader())
        .await;
    cluster.replug_hsm(survivor);
    cluster.status_when(|_| true).await;
    cluster.decrypts("k", &ciphertext).await.unwrap();

    // The replicated clock can catch up by an hour only if the arbiter's reading counts.
    for node in cluster.nodes.values() {
        node.clock.0.store(3_600_000, Ordering::Relaxed);
    }
    cluster.create_key("later").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_kek_becomes_active_when_a_standby_is_promoted() {
    let mut cluster = TestCluster::two_voters_and(MemberRole::Arbiter).await;
    let standby = cluster.admit_with("n4", MemberRole::Learner, |_| {}).await;
    cluster
        .status_when(|status| status.kek.copies == 3 && status.kek.rewrapped == status.kek.total)
        .await;
    let (_, lost) = cluster.leader_and_follower();
    cluster.stop_node(lost).await;
    let rotated =
        cluster.leader().kek.rotate(&mut cluster.request_context(Action::RotateKek)).await;
    let epoch = rotated.unwrap().value.epoch;
    let expected = PendingEpoch { epoch, holders: 1, needed: 2, waits_for: vec![lost] };
    cluster.status_when(|status| status.kek.pending.as_ref() == Some(&expected)).await;
    cluster.set_role(standby, MemberRole::Voter, true).await.unwrap();
    cluster.set_role(lost, MemberRole::Learner, true).await.unwrap();
    cluster.status_when(|status| status.kek.epoch == epoch).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn role_changes_keep_the_quorum_and_ask_before_lowering_the_fault_tolerance() {
    let mut cluster = TestCluster::two_voters_and(MemberRole::Learner).await;
    cluster.set_role(N3, MemberRole::Voter, false).await.unwrap();
    cluster.status_when(|status| status.survives.nodes == 1).await;
    let [leader, second, third] = cluster.leader_first();
    let refused = cluster.set_role(leader, MemberRole::Learner, false).await.unwrap_err();
    assert!(refused.contains("survives: 0 instead of 1"), "{refused}");
    cluster.set_role(leader, MemberRole::Learner, true).await.unwrap();
    cluster
        .wait_until("the old leader is a learner", |cluster| {
            cluster.health(leader.0).role == Role::Learner
        })
        .await;

    cluster.stop_node(leader).await;
    let refused = cluster.set_role(leader, MemberRole::Voter, true).await.unwrap_err();
    assert!(refused.contains("must respond"), "{refused}");
    cluster.set_role(second, MemberRole::Learner, false).await.unwrap();
    let refused = cluster.set_role(third, MemberRole::Learner, true).await.unwrap_err();
    assert!(refused.contains("is needed"), "{refused}");
    cluster.create_key("k").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_knows_how_far_a_stopped_standby_is_behind() {
    let mut cluster = TestCluster::two_voters_and(MemberRole::Learner).await;
    let set_clocks = |cluster: &TestCluster, hours: u64| {
        for node in cluster.nodes.values() {
            node.clock.0.store(hours * 3_600_000, Ordering::Relaxed);
        }
    };
    set_clocks(&cluster, 5);
    let now = cluster.leader().handles.local.now();
    cluster
        .wait_until("the progress is stored", |cluster| {
            let stored = cluster.nodes[&1].replica().read(|view| view::standby_progress(view));
            stored.unwrap().get(&N3).is_some_and(|time| time.plus(Span(60_000)) > now)
        })
        .await;
    let stopped = cluster.stop_node(N3).await;
    cluster.create_key("missed").await;
    set_clocks(&cluster, 6);
    for _ in 0..2 {
        let behind = cluster.status_when(|_| true).await.behind[&N3];
        assert!((Span::from_hours(1)..Span::from_hours(2)).contains(&behind), "{behind:?}");
        cluster.leader().leadership.hand_over().await.unwrap();
    }
    cluster.restart_node(&stopped, "127.0.0.1:0").await;
    cluster.status_when(|status| status.behind[&N3] == Span(0)).await;
    cluster.stop().await;
}
