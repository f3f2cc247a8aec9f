//! Tests with forged member records written directly to the Raft log.

use super::*;

/// An attacker with write access to the Raft log adds forged members. The state machine accepts any
/// well-formed record, but no node may trust them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_member_in_the_state_is_rejected_by_every_node() {
    let cluster = TestCluster::three_nodes().await;
    let dir = tempfile::tempdir().unwrap();
    let mut forged = Vec::new();
    for (name, forgery) in [
        ("unsigned", Forgery::Unsigned),
        ("foreign", Forgery::ForeignKey),
        ("flipped", Forgery::FlippedSignature),
        ("swapped", Forgery::SwappedEnrolment),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let me = joining_node(name, &listener);
        let slot = open_slot(dir.path(), name);
        let node = cluster.forge_member(&slot, &me, forgery).await;
        for peer in cluster.nodes.values() {
            let knows = |peer: &TestNode| {
                peer.replica().read(|view| view::member(view, node).unwrap()).is_some()
            };
            let deadline = Instant::now() + TEST_TIMEOUT;
            while !knows(peer) {
                assert!(Instant::now() < deadline, "{name} is not in every state");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        forged.push((name, node, slot, me, listener));
    }
    // A new KEK must be wrapped only to members with valid operator signatures.
    let epoch = cluster
        .leader()
        .kek
        .rotate(&mut cluster.request_context(Action::RotateKek))
        .await
        .unwrap()
        .value
        .epoch;
    // The new KEK never becomes active, because the forged voters never acknowledge it. Write
    // access to the log allows denial of service, but reveals no keys.
    let three = BTreeSet::from([NodeId(1), NodeId(2), NodeId(3)]);
    let distributed = |cluster: &TestCluster| {
        cluster.nodes.values().all(|node| {
            let created = node.replica().read(|view| view::epoch(view, epoch).unwrap());
            created.is_some_and(|created| {
                created.acknowledged == three
                    && created.shares.into_keys().collect::<BTreeSet<_>>() == three
            })
        })
    };
    cluster.wait_until("the members have the new KEK", distributed).await;

    let trusting = Roster::new(
        NodeId(99),
        cluster.leader().roster.pinned().as_ref().clone(),
        cluster.leader().replica().read(|view| view::members(view).unwrap()),
    );
    let trusting = Arc::new(trusting);
    for (name, node, slot, me, listener) in forged {
        let spki = slot.node_keys(&me.name).await.unwrap().identity_spki;
        let identity = Arc::new(SlotIdentity::new(slot.clone(), spki.clone()));
        let peers = Peers::new(identity, trusting.clone(), transport::Options::default()).unwrap();
        for (id, peer) in &cluster.nodes {
            let roster = &peer.roster;
            assert!(roster.peer(node).is_none(), "{name}: node {id} lists the forged member");
            assert!(
                transport::Roster::node(&**roster, &spki).is_none(),
                "{name}: node {id} accepts the forged member's key"
            );
            let status = peer.replica().status();
            let voters = status.voters.iter().flatten();
            assert!(!voters.chain(&status.learners).any(|it| *it == node), "{name}: {status:?}");
            let epochs = peer.replica().read(|view| view::epochs(view).unwrap());
            let shared = epochs.iter().any(|epoch| epoch.shares.contains_key(&node));
            assert!(!shared, "{name}: node {id} has a KEK wrapped to the forged member");

            let address = &peer.handles.local.node().peer_address;
            for channel in [Channel::Raft, Channel::Forward] {
                let deadline = Instant::now() + Duration::from_secs(5);
                let called = peers.call(*id, address, channel, Bytes::from_static(b"x"), deadline);
                let rejected = called.await.unwrap_err();
                let expected =
                    transport::CallError::NotSent(transport::NotSent::NotAdmitted(address.clone()));
                assert_eq!(format!("{rejected:?}"), format!("{expected:?}"), "{name}: node {id}");
            }
        }
        let called = tokio::time::timeout(Duration::from_millis(100), listener.accept()).await;
        assert!(called.is_err(), "{name}: a node connected to the forged member");
        slot.close().await;
    }
    cluster.stop().await;
}

#[derive(Clone, Copy)]
enum Forgery {
    Unsigned,
    ForeignKey,
    FlippedSignature,
    /// The operator's signature is genuine, but the member's public key for receiving KEKs is not
    /// the one that was signed.
    SwappedEnrolment,
}

impl TestCluster {
    /// Commits a forged member record directly, bypassing the leader's signature checks.
    async fn forge_member(&self, slot: &Slot, me: &JoiningNode, forgery: Forgery) -> NodeId {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let text = self.join_token().await;
        let id = text.split('.').nth(1).and_then(model_types::TokenId::parse).unwrap();
        let keys = slot.node_keys(&me.name).await.unwrap();
        let request = RequestJoin {
            token: id,
            digest: crypto::sha256(text.as_bytes()),
            name: format!("n-{}", me.name),
            enrolment: keys.enrolment_spki,
            identity: keys.identity_spki,
            api_address: me.api_address.clone(),
            peer_address: me.peer_address.clone(),
            zone: None,
        };
        let join = self
            .leader()
            .handles
            .system
            .commit(request, deadline)
            .await
            .expect("commit the join request");
        let statement = join.statement.to_bytes();
        let sign = |key: &OperatorKey, bytes: &[u8]| trust::Signature {
            by: self.operator.public().0,
            bytes: key.sign(MEMBER, bytes).to_vec(),
        };
        let signatures = match forgery {
            Forgery::Unsigned => vec![],
            Forgery::ForeignKey => vec![sign(&OperatorKey::generate().unwrap(), &statement)],
            Forgery::FlippedSignature => {
                let mut signature = sign(&self.operator, &statement);
                signature.bytes[0] ^= 1;
                vec![signature]
            }
            Forgery::SwappedEnrolment => {
                let signed =
                    trust::MemberStatement { enrolment: vec![9], ..join.statement.clone() };
                vec![sign(&self.operator, &signed.to_bytes())]
            }
        };
        let approval = ApproveJoin { node: join.node, statement, signatures };
        self.leader().handles.system.commit(UncheckedChange(approval), deadline).await.unwrap();
        join.node
    }
}
