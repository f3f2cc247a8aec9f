//! Tests that every KEK is wrapped to the recovery kits, and that a kit can recover it.

use crypto::kit::KitPrivateKey;
use model::{Kit, PinKit};
use model_types::{KitId, Time};
use trust::KitStatement;
use trust::signature::MEMBER;
use wrapping::KeyBinding;

use super::*;

fn statement(cluster: &TestCluster, kit: &KitPrivateKey, name: &str) -> Vec<u8> {
    let lineage = cluster.leader().roster.pinned().lineage;
    let id = KitId(kit.id());
    let public = kit.public().to_vec();
    KitStatement { lineage, id, name: name.into(), public, threshold: 2, shares: 3 }.to_bytes()
}

impl TestCluster {
    pub(super) async fn pin(&self, kit: &KitPrivateKey, name: &str) -> Result<(), Error> {
        let bytes = statement(self, kit, name);
        let signature = self.operator.sign(crypto::sign::KIT, &bytes);
        self.leader()
            .kits
            .pin(&mut self.request_context(Action::PinRecoveryKit), bytes, &signature)
            .await
            .map(drop)
    }

    /// Waits until the active KEK is wrapped to this recovery kit and the KEK rotation has
    /// finished.
    pub(super) async fn until_escrowed(&self, kit: &KitPrivateKey, voters: usize) {
        let id = KitId(kit.id());
        self.wait_until("the active epoch is escrowed", |cluster| {
            cluster.is_steady(voters)
                && cluster.leader().replica().read(|view| {
                    let active = view::cluster(view).unwrap().unwrap().active_epoch;
                    view::escrow(view, active).unwrap().contains_key(&id)
                })
        })
        .await;
    }

    async fn escrow(&self, kit: &KitPrivateKey) -> Vec<EscrowedKek> {
        let views = self
            .leader()
            .kits
            .list(&mut self.request_context(Action::ListRecoveryKits))
            .await
            .unwrap()
            .value;
        let result = views.into_iter().find(|view| view.statement.id.0 == kit.id());
        result.map_or_default(|view| view.escrow)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kit_recovers_the_kek_into_a_new_hsm() {
    let mut cluster = TestCluster::single_node().await;
    cluster.admit("n2").await;
    cluster.wait_until("two hold one epoch", |cluster| cluster.is_steady(2)).await;
    cluster.create_key("k").await;
    let kit = KitPrivateKey::generate().unwrap();
    cluster.pin(&kit, "offsite").await.unwrap();
    cluster.until_escrowed(&kit, 2).await;
    let status = cluster
        .leader()
        .overview
        .show(&mut cluster.request_context(Action::ShowCluster))
        .await
        .unwrap()
        .value;
    let [summary] = &status.kits[..] else { panic!("{:?}", status.kits) };
    assert_eq!((summary.name.as_str(), summary.escrowed), ("offsite", true));

    // Run a recovery drill, then recover the KEK into an HSM that was never part of the cluster.
    let [escrowed] = &cluster.escrow(&kit).await[..] else { panic!("one epoch is in use") };
    kit.check(&escrowed.share, &escrowed.kek.0, &escrowed.canary).unwrap();
    let slot = open_slot(cluster.dir.path(), "spare");
    let enrolment = slot.node_keys("spare").await.unwrap().enrolment_spki;
    let share = kit.rewrap(&escrowed.share, &enrolment).unwrap();
    let kek = hsm::KekId(escrowed.kek.0);
    slot.import_kek(kek, share, escrowed.canary.clone()).await.unwrap();
    let key = cluster.leader().replica().read(|view| {
        let key = view::key(view, &Namespace::default(), "k").unwrap().unwrap();
        let primary = view::version(view, key.id, key.primary).unwrap().unwrap();
        (
            KeyBinding::for_version(cluster.leader().handles.local.lineage(), &key, key.primary),
            primary.wrapped,
        )
    });
    let wrapped = key.1.expect("the version has key material");
    wrapping::unwrap(&slot, &key.0, &wrapped).await.expect("the spare HSM unwraps the key");
    slot.close().await;

    // Every new KEK is also wrapped to the recovery kit, whether a join or a rotation created it.
    let before = escrowed.epoch;
    cluster.admit("n3").await;
    cluster.until_escrowed(&kit, 3).await;
    cluster.leader().kek.rotate(&mut cluster.request_context(Action::RotateKek)).await.unwrap();
    cluster.until_escrowed(&kit, 3).await;
    let [escrowed] = &cluster.escrow(&kit).await[..] else { panic!("one epoch is in use") };
    assert!(escrowed.epoch > before);
    kit.check(&escrowed.share, &escrowed.kek.0, &escrowed.canary).unwrap();

    // A removed recovery kit cannot unwrap any later KEK.
    let other = KitPrivateKey::generate().unwrap();
    cluster.pin(&other, "onsite").await.unwrap();
    cluster.until_escrowed(&other, 3).await;
    cluster
        .leader()
        .kits
        .unpin(&mut cluster.request_context(Action::DropRecoveryKit), KitId(kit.id()))
        .await
        .unwrap();
    cluster
        .wait_until("the dropped kit has no share left", |cluster| {
            cluster.is_steady(3)
                && cluster.leader().replica().read(|view| {
                    let epochs = view::epochs(view).unwrap();
                    epochs.iter().all(|epoch| {
                        let escrow = view::escrow(view, epoch.epoch).unwrap();
                        !escrow.contains_key(&KitId(kit.id()))
                    })
                })
        })
        .await;
    let [escrowed] = &cluster.escrow(&other).await[..] else { panic!("one epoch is in use") };
    assert!(kit.check(&escrowed.share, &escrowed.kek.0, &escrowed.canary).is_err());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_wrapped_to_a_kit_that_no_operator_signed_for() {
    let cluster = TestCluster::single_node().await;
    cluster.wait_until("it can serve", |cluster| cluster.is_steady(1)).await;
    let kit = KitPrivateKey::generate().unwrap();
    let bytes = statement(&cluster, &kit, "forged");
    let untrusted_signature = OperatorKey::generate().unwrap().sign(crypto::sign::KIT, &bytes);
    let as_member = cluster.operator.sign(MEMBER, &bytes);
    for signature in [untrusted_signature, as_member] {
        let result = cluster
            .leader()
            .kits
            .pin(&mut cluster.request_context(Action::PinRecoveryKit), bytes.clone(), &signature)
            .await;
        assert_eq!(result.map(drop), Err(Error::TooFewSigners { expected: 1, found: 0 }));
    }
    let odd =
        KitStatement { public: vec![1; 91], ..trust::decode(&bytes).expect("valid kit statement") };
    let signature = cluster.operator.sign(crypto::sign::KIT, &odd.to_bytes());
    let result = cluster
        .leader()
        .kits
        .pin(&mut cluster.request_context(Action::PinRecoveryKit), odd.to_bytes(), &signature)
        .await;
    assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");

    // Write two invalid kits directly to the Raft log: one unsigned, and one signed but without a
    // valid RSA key.
    let deadline = Instant::now() + TEST_TIMEOUT;
    let signed = |key: &OperatorKey, bytes: &[u8]| trust::Signature {
        by: key.public().0,
        bytes: key.sign(crypto::sign::KIT, bytes).to_vec(),
    };
    let odd = KitStatement { id: KitId([9; 16]), name: "odd".into(), ..odd };
    for (statement, signatures) in [
        (bytes.clone(), vec![]),
        (odd.to_bytes(), vec![signed(&cluster.operator, &odd.to_bytes())]),
    ] {
        let kit = Kit { statement, signatures, pinned_at: Time(0) };
        cluster
            .leader()
            .handles
            .system
            .commit(UncheckedChange(PinKit { kit }), deadline)
            .await
            .unwrap();
    }
    let before = cluster
        .leader()
        .overview
        .show(&mut cluster.request_context(Action::ShowCluster))
        .await
        .unwrap()
        .value;
    assert!(before.kits.is_empty(), "invalid kits must not be listed");
    let epoch = cluster
        .leader()
        .kek
        .rotate(&mut cluster.request_context(Action::RotateKek))
        .await
        .unwrap()
        .value
        .epoch;
    cluster.wait_until("the new epoch is in use", |cluster| cluster.is_steady(1)).await;
    let (latest, escrow) = cluster.leader().replica().read(|view| {
        let latest = view::cluster(view).unwrap().unwrap().latest_epoch;
        (latest, view::escrow(view, latest).unwrap())
    });
    assert_eq!(latest, epoch, "invalid kits must not trigger a KEK rotation");
    assert!(escrow.is_empty(), "the KEK must not be wrapped to invalid kits");
    cluster.stop().await;
}
