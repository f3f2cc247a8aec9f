//! Tests of rejoining after a lost volume or HSM, the HSM challenge, and admission grants.

use crypto::sign::{GRANT, GRANTED_MEMBER};
use model_types::{Time, TokenId};
use trust::GrantStatement;

use super::*;
use crate::membership::joining::challenge;
use crate::protocol::{
    ApplyRequest, ChallengeResponse, GrantSignature, JoinDetails, JoinRequest, JoinResponse,
    MemberRequest,
};

impl TestCluster {
    /// Returns whether every node is a voter and holds the active KEK, and no key is wrapped under
    /// an older KEK.
    fn is_fully_replicated(&self) -> bool {
        self.nodes.values().any(TestNode::is_leader)
            && self.nodes.values().all(|node| {
                let status = node.replica().status();
                let voters: BTreeSet<u64> =
                    status.voters.iter().flatten().map(|node| node.0).collect();
                let has_converged = node.replica().read(|view| {
                    let cluster = view::cluster(view).unwrap()?;
                    let mut epochs = view::epochs(view).unwrap().into_iter();
                    let active = epochs.find(|epoch| epoch.epoch == cluster.active_epoch)?;
                    let all_imported =
                        voters.iter().all(|v| active.acknowledged.contains(&NodeId(*v)));
                    let others = epochs.filter(|epoch| epoch.state == EpochState::Draining);
                    let moved =
                        others.map(|epoch| view::count_under_epoch(view, epoch.epoch).unwrap());
                    Some(all_imported && moved.sum::<u64>() == 0)
                });
                status.voters.len() == 1
                    && voters == self.nodes.keys().copied().collect()
                    && has_converged == Some(true)
            })
    }

    async fn lose(&mut self, node: u64) {
        let lost = self.nodes.remove(&node).unwrap();
        lost.stop().await;
        self.wait_until("another leads", |cluster| cluster.nodes.values().any(TestNode::is_leader))
            .await;
    }

    fn standing(&self, node: u64) -> Option<MembershipState> {
        let member = self.leader().replica().read(|view| view::member(view, NodeId(node)));
        member.unwrap().map(|member| member.standing)
    }

    /// Attempts to join with a token, without any operator approval.
    async fn try_join(
        &self,
        name: &str,
        token: &str,
        replace: bool,
    ) -> Result<AdmittedNode, JoinError> {
        let slot = open_slot(self.dir.path(), name);
        let joined = self.try_join_with(&slot, name, token, replace).await;
        slot.close().await;
        joined
    }

    async fn try_join_with(
        &self,
        slot: &Slot,
        name: &str,
        token: &str,
        replace: bool,
    ) -> Result<AdmittedNode, JoinError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let me = JoiningNode { replace, ..joining_node(name, &listener) };
        let deadline = Instant::now() + Duration::from_secs(5);
        join(slot, token, &self.addresses(), &me, deadline, |_| {}).await
    }

    /// Creates a join token that needs no manual approval, limited to `uses` nodes whose names
    /// match `pattern`.
    async fn granted_token(&self, pattern: &str, uses: u32) -> (TokenId, String) {
        let new = NewJoinToken {
            name: None,
            name_pattern: Some(pattern.into()),
            zone: None,
            role: MemberRole::Voter,
            uses,
            ttl: Span::from_hours(1),
        };
        let (token, text) = self
            .leader()
            .join_tokens
            .create(&mut self.request_context(Action::CreateJoinToken), new)
            .await
            .unwrap()
            .value;
        let mut seed = [0; 32];
        crypto::random(&mut seed).unwrap();
        let statement = GrantStatement {
            lineage: self.leader().roster.pinned().lineage,
            token: token.id,
            key: OperatorKey::from_seed(&seed).public().0,
            name: token.name,
            name_pattern: token.name_pattern,
            zone: token.zone,
            role: token.role,
            uses: token.uses_left,
            expires_at: token.expires_at,
        };
        let bytes = statement.to_bytes();
        let leader = self.leader();
        let mut context = self.request_context(Action::GrantJoins);
        let untrusted_signature = OperatorKey::generate().unwrap().sign(GRANT, &bytes);
        let rejected = leader
            .join_tokens
            .grant(&mut context, token.id, bytes.clone(), &untrusted_signature)
            .await;
        assert_eq!(rejected.unwrap_err(), Error::TooFewSigners { expected: 1, found: 0 });
        let signature = self.operator.sign(GRANT, &bytes);
        leader
            .join_tokens
            .grant(&mut self.request_context(Action::GrantJoins), token.id, bytes, &signature)
            .await
            .unwrap();
        (token.id, format!("{}.{}", text.as_str(), hex::encode(seed)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_volume_joins_as_a_new_node_and_retires_the_old_one() {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;

    // A member cannot be replaced while it is still running, even by a node with the same HSM.
    let token = cluster.join_token().await;
    let slot = cluster.nodes[&3].slot.clone();
    let rejected = cluster.try_join_with(&slot, "n3", &token, false).await.unwrap_err();
    assert!(rejected.to_string().contains("n3 (id 3) is still running"), "{rejected}");
    drop(slot);

    for lost in [3, 4] {
        cluster.lose(lost).await;
        std::fs::remove_dir_all(cluster.dir.path().join("n3")).unwrap();
        let node = cluster.admit("n3").await;
        assert_eq!(node, NodeId(lost + 1));
        assert_eq!(cluster.standing(lost), Some(MembershipState::Removed));
        cluster.wait_until("three vote again", TestCluster::is_fully_replicated).await;
        cluster.decrypts("k", &ciphertext).await.unwrap();
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_hsm_replaces_a_lost_one_only_with_the_replace_flag() {
    let mut cluster = TestCluster::three_nodes().await;
    cluster.create_key("k").await;
    let ciphertext = cluster.encrypt("k").await;
    cluster.lose(2).await;
    std::fs::remove_dir_all(cluster.dir.path().join("n2")).unwrap();
    std::fs::remove_file(cluster.dir.path().join("n2.token")).unwrap();

    let token = cluster.join_token().await;
    let rejected = cluster.try_join("n2", &token, false).await.unwrap_err();
    assert!(rejected.to_string().contains("`--replace`"), "{rejected}");
    assert_eq!(
        cluster.standing(2),
        Some(MembershipState::Admitted),
        "a rejected join changes nothing"
    );

    let node = cluster.admit_as("n2", true).await;
    assert_eq!((node, cluster.standing(2)), (NodeId(4), Some(MembershipState::Removed)));
    cluster.wait_until("three vote again", TestCluster::is_fully_replicated).await;
    // A node acknowledges the KEK before its next check of the slot finds it there.
    let is_fit = |cluster: &TestCluster| cluster.nodes[&node.0].condition.is_fit_to_lead();
    cluster.wait_until("the newcomer can lead", is_fit).await;
    cluster
        .leader()
        .leadership
        .transfer(&mut cluster.request_context(Action::TransferLeader), Some(node))
        .await
        .unwrap();
    cluster
        .wait_until("the newcomer leads", |cluster| {
            cluster.nodes.values().any(TestNode::is_leader)
                && cluster.leader().node_id() == NodeId(4)
        })
        .await;
    cluster.decrypts("k", &ciphertext).await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_is_not_listed_until_the_challenge_is_answered() {
    let cluster = TestCluster::single_node().await;
    cluster.wait_until("the first can serve", |cluster| cluster.is_steady(1)).await;
    let mine = open_slot(cluster.dir.path(), "n2");
    let other = open_slot(cluster.dir.path(), "n9");
    let keys = mine.node_keys("n2").await.unwrap();
    other.node_keys("n2").await.unwrap();
    let name = "n2".to_owned();
    let token = cluster.join_token().await;
    let apply = || ApplyRequest {
        ask: JoinDetails {
            token: token.clone(),
            name: name.clone(),
            enrolment: keys.enrolment_spki.clone(),
            identity: keys.identity_spki.clone(),
            api_address: String::new(),
            peer_address: "127.0.0.1:1".into(),
            zone: None,
        },
        replace: false,
    };
    let leader = cluster.leader();
    let send = async |request: &JoinRequest| -> JoinResponse {
        let from = PeerCaller::NonMember { spki: keys.identity_spki.clone() };
        let response =
            leader.peer_handler.handle_join(from, &trust::encode(request)).await.unwrap();
        trust::decode(&response).unwrap()
    };
    let challenged = async || {
        let response = send(&JoinRequest::Apply(Box::new(apply()))).await;
        let JoinResponse::Challenge(challenge) = response else { panic!("{response:?}") };
        challenge
    };
    let prove = async |challenge: [u8; 16], sealed: Vec<u8>| {
        send(&JoinRequest::Prove(Box::new(ChallengeResponse { apply: apply(), challenge, sealed })))
            .await
    };
    let joiner = challenge::JoinerIdentity {
        lineage: leader.handles.local.lineage(),
        name: &name,
        enrolment: &keys.enrolment_spki,
        identity: &keys.identity_spki,
    };

    let first = challenged().await;
    assert!(
        challenge::respond(&other, &first, &joiner).await.is_err(),
        "another HSM must fail the challenge"
    );
    let unanswered = prove(first.id, vec![7; 60]).await;
    assert!(format!("{unanswered:?}").contains("does not unwrap"), "{unanswered:?}");
    let second = challenged().await;
    let another = challenge::JoinerIdentity { name: "n3", ..joiner };
    let misled = challenge::respond(&mine, &second, &another).await.unwrap();
    let misled = prove(second.id, misled).await;
    assert!(
        format!("{misled:?}").contains("does not unwrap"),
        "response for another node: {misled:?}"
    );
    let third = challenged().await;
    let joiner = challenge::JoinerIdentity { name: &name, ..another };
    let sealed = challenge::respond(&mine, &third, &joiner).await.unwrap();
    let late = prove(second.id, sealed.clone()).await;
    assert!(matches!(late, JoinResponse::Unavailable(_)), "a challenge is tried once: {late:?}");
    assert!(
        leader
            .approvals
            .list(&mut cluster.request_context(Action::ListJoins))
            .await
            .unwrap()
            .value
            .is_empty()
    );
    let plain = send(&JoinRequest::Ask(Box::new(apply().ask))).await;
    assert!(format!("{plain:?}").contains("must run a newer release"), "{plain:?}");

    let proved = prove(third.id, sealed).await;
    assert!(matches!(proved, JoinResponse::Pending { .. }), "{proved:?}");
    let joins =
        leader.approvals.list(&mut cluster.request_context(Action::ListJoins)).await.unwrap().value;
    let enrolment = joins[0].1.as_ref().unwrap();
    assert_eq!((joins.len(), enrolment.proved_to), (1, NodeId(1)));
    for id in [first.id, second.id, third.id] {
        for slot in [&mine, &leader.slot] {
            assert!(
                !slot.has_kek(hsm::KekId(id)).await.unwrap(),
                "the challenge KEK must be destroyed"
            );
        }
    }
    mine.close().await;
    other.close().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_granted_token_admits_within_its_bounds() {
    let cluster = TestCluster::single_node().await;
    cluster.wait_until("the first can serve", |cluster| cluster.is_steady(1)).await;
    let (id, token) = cluster.granted_token("kms-*", 2).await;
    let rejected = |outcome: Result<AdmittedNode, JoinError>, reason: &str| {
        let message = outcome.unwrap_err().to_string();
        assert!(message.contains(reason), "{message}");
    };
    let unusable_token = "unknown, expired, used up or not for this node";
    rejected(cluster.try_join("n2", &token, false).await, unusable_token);
    let admitted = cluster.try_join("kms-0", &token, false).await.unwrap();
    assert_eq!(admitted.node, NodeId(2));
    let own = admitted.members.iter().find(|member| member.node == admitted.node).unwrap();
    assert!(own.verified(&admitted.pinned).is_ok(), "every node can verify it alone");
    assert!(cluster.leader().roster.peer(NodeId(2)).is_some());

    // A pre-approved join token ends with a private key. Without that key, the join must wait for
    // an operator's approval. With the wrong key, it must be rejected.
    let presented = token.rsplit_once('.').unwrap().0;
    rejected(cluster.try_join("kms-1", presented, false).await, "awaits an operator's signature");
    let forged = format!("{presented}.{}", hex::encode([9; 32]));
    rejected(cluster.try_join("kms-1", &forged, false).await, "the grant's key did not sign");
    assert_eq!(cluster.try_join("kms-1", &token, false).await.unwrap().node, NodeId(3));
    rejected(cluster.try_join("kms-2", &token, false).await, unusable_token);

    // The private key in a pre-approved join token may only sign the admission of members. It must
    // not be accepted in place of an operator's key for anything else.
    let statement = GrantStatement {
        lineage: cluster.leader().roster.pinned().lineage,
        token: id,
        key: [1; 32],
        name: None,
        name_pattern: None,
        zone: None,
        role: MemberRole::Voter,
        uses: 1,
        expires_at: Time(u64::MAX),
    };
    let key = OperatorKey::generate().unwrap();
    let signature = key.sign(GRANTED_MEMBER, &statement.to_bytes());
    let leader = cluster.leader();
    let granted = leader
        .join_tokens
        .grant(
            &mut cluster.request_context(Action::GrantJoins),
            id,
            statement.to_bytes(),
            &signature,
        )
        .await;
    assert_eq!(granted.unwrap_err(), Error::TooFewSigners { expected: 1, found: 0 });

    let (id, token) = cluster.granted_token("kms-*", 2).await;
    leader
        .join_tokens
        .revoke(&mut cluster.request_context(Action::RevokeJoinToken), id)
        .await
        .unwrap();
    rejected(cluster.try_join("kms-2", &token, false).await, unusable_token);
    cluster.stop().await;
}

/// A node retries after a timeout, while the leader still commits its first attempt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overlapping_attempts_of_one_node_are_both_admitted() {
    let cluster = TestCluster::single_node().await;
    let leader = cluster.leader();
    let (_, token) = cluster.granted_token("n*", 1).await;
    let (presented, seed) = token.rsplit_once('.').unwrap();
    let slot = open_slot(cluster.dir.path(), "n2");
    let me = joining_node("n2", &TcpListener::bind("127.0.0.1:0").await.unwrap());
    let addresses = cluster.addresses();
    // Without the token's private key, the join stays pending.
    let (pending_sender, mut pending) = watch::channel(false);
    let report = |progress| {
        pending_sender.send_replace(matches!(progress, JoinProgress::Pending { .. }));
    };
    let deadline = Instant::now() + TEST_TIMEOUT;
    tokio::select! {
        result = join(&slot, presented, &addresses, &me, deadline, report) => panic!("{result:?}"),
        _ = pending.wait_for(|is_pending| *is_pending) => {}
    }

    let pending_join = leader.replica().read(|view| view::join(view, NodeId(2)));
    let statement = pending_join.unwrap().unwrap().statement;
    let key = OperatorKey::from_seed(&hex::decode(seed).unwrap().try_into().unwrap());
    let signature = key.sign(GRANTED_MEMBER, &statement.to_bytes()).to_vec();
    let ask = JoinDetails {
        token: presented.into(),
        name: statement.name,
        enrolment: statement.enrolment,
        identity: statement.identity.clone(),
        api_address: me.api_address,
        peer_address: me.peer_address,
        zone: me.zone,
    };
    let apply = ApplyRequest { ask, replace: false };
    let request = trust::encode(&JoinRequest::Vouch(Box::new(GrantSignature { apply, signature })));
    let attempt = async || -> JoinResponse {
        let from = PeerCaller::NonMember { spki: statement.identity.clone() };
        trust::decode(&leader.peer_handler.handle_join(from, &request).await.unwrap()).unwrap()
    };
    for response in <[_; 2]>::from(tokio::join!(attempt(), attempt())) {
        let JoinResponse::Admitted(admission) = response else { panic!("{response:?}") };
        assert_eq!((admission.node, admission.members.len()), (NodeId(2), 2));
    }
    slot.close().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacing_the_operators_ends_a_tokens_pre_approval() {
    let cluster = TestCluster::single_node().await;
    cluster.wait_until("the first can serve", |cluster| cluster.is_steady(1)).await;
    let (_, token) = cluster.granted_token("kms-*", 2).await;
    let admitted = cluster.try_join("kms-0", &token, false).await.unwrap();

    let successor = OperatorKey::generate().unwrap();
    let operators = Operators { keys: vec![successor.public().0], threshold: 1 };
    let statement = cluster.statement(operators).await;
    cluster.hand_over(&statement, &[&cluster.operator, &successor]).await.unwrap();

    // The token has one use left, with which a node can now only ask for approval.
    let message = cluster.try_join("kms-1", &token, false).await.unwrap_err().to_string();
    assert!(message.contains("awaits an operator's signature"), "{message}");
    let members: Vec<_> = cluster.leader().roster.peers().into_keys().collect();
    assert_eq!(members, [FIRST_NODE, admitted.node]);
    cluster.stop().await;
}

/// Peers must reject a removed node even though it is still running with its key and its open
/// connections.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_member_is_rejected_immediately() {
    let cluster = TestCluster::three_nodes().await;
    let follows = |(_, node): &(&u64, &TestNode)| !node.is_leader();
    let (gone, removed) = cluster.nodes.iter().find(follows).unwrap();
    let others: Vec<_> = cluster.nodes.keys().copied().filter(|node| node != gone).collect();
    let request_status = async |other: u64| {
        let requested = MemberRequest::Status;
        removed.peer_client().call(NodeId(other), &requested, Duration::from_secs(1)).await
    };
    for other in &others {
        assert!(request_status(*other).await.is_ok(), "a member's request must succeed");
    }
    cluster
        .wait_until("the node has a delegate key", |_| {
            removed.roster.delegates().signed().is_some()
        })
        .await;
    let delegate = removed.roster.delegates().signed().unwrap();
    let delegate_owner = |other: &u64| {
        transport::Roster::node(&*cluster.nodes[other].roster, &delegate.delegation.key)
    };
    for other in &others {
        cluster.nodes[other]
            .roster
            .accept_delegation(&delegate, removed.handles.local.now())
            .unwrap();
        assert_eq!(delegate_owner(other), Some(*gone));
    }
    let member = removed.replica().read(|view| view::member(view, NodeId(*gone))).unwrap().unwrap();
    let done = cluster
        .leader()
        .members
        .remove(&mut cluster.request_context(Action::RemoveNode), NodeId(*gone), true)
        .await
        .unwrap();
    for other in &others {
        let replica = cluster.nodes[other].replica();
        replica.wait_applied(done.index, Instant::now() + TEST_TIMEOUT).await.unwrap();
        assert!(request_status(*other).await.is_err(), "node {other} responded to a removed node");
        let requested = cluster.nodes[other].roster.peer(NodeId(*gone));
        assert_eq!(requested, None);
        assert_eq!(delegate_owner(other), None, "the delegate key must be rejected too");
        // Presenting the removed member's signed admission again, even concurrently, must not make
        // a peer trust that member for a moment.
        let roster = &cluster.nodes[other].roster;
        std::thread::scope(|scope| {
            let introducing = scope
                .spawn(|| (0..2000).for_each(|_| roster.introduce(std::slice::from_ref(&member))));
            while !introducing.is_finished() {
                assert_eq!(roster.peer(NodeId(*gone)), None);
            }
        });
    }
    cluster.stop().await;
}
