//! Tests of certificate issuance and CA rotation.

use std::sync::atomic::Ordering;

use rcgen::PublicKeyData;

use super::*;

const MONTH: u64 = 30 * 86_400_000;

impl TestCluster {
    async fn trusted(&self) -> Vec<String> {
        self.leader()
            .cluster_ca
            .show(&mut self.request_context(Action::ShowClusterCa))
            .await
            .unwrap()
            .value
            .trusted
    }

    /// Returns whether every node's latest certificate was issued by this CA.
    fn issued_by(&self, authority: &str) -> bool {
        self.nodes.values().all(|node| {
            let issued = node.certificates.issued().borrow().clone();
            issued.is_some_and(|issued| issued.chain_pem.ends_with(authority))
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_ready_once_callers_can_verify_it() {
    let cluster = TestCluster::single_node().await;
    let node = cluster.leader();
    let issued = |_: &TestCluster| node.certificates.issued().borrow().is_some();
    cluster.wait_until("a certificate is issued", issued).await;
    assert!(
        node.condition.can_serve() && !node.condition.is_ready(),
        "the certificate is not installed yet"
    );
    node.certificates.mark_installed();
    assert!(node.condition.is_ready());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_ahead_of_the_others_signs_no_certificate() {
    let cluster = TestCluster::three_nodes().await;
    let leader = cluster.leader();
    let spki = rcgen::KeyPair::generate().unwrap().subject_public_key_info();
    let sign = async || leader.certificates.sign(leader.node_id(), &spki, &[]).await;
    sign().await.unwrap();
    leader.clock.0.store(MONTH, Ordering::Relaxed);
    // The leader may have handed over already.
    let result = sign().await;
    assert!(matches!(result, Err(Error::WrongState(_) | Error::NotLeader { .. })), "{result:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_from_the_future_is_replaced_once_the_clock_is_corrected() {
    let cluster = TestCluster::single_node().await;
    let node = cluster.leader();
    for offset in [0, MONTH, 0] {
        node.clock.0.store(offset, Ordering::Relaxed);
        let is_valid = |_: &TestCluster| {
            let issued = node.certificates.issued().borrow().clone();
            let now = node.handles.local.now();
            issued.is_some_and(|issued| crate::cluster_ca::is_valid_at(&issued.chain_pem, now))
        };
        cluster.wait_until("the certificate is valid", is_valid).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_rotation_overlaps_trust_in_both_cas() {
    let mut cluster = TestCluster::single_node().await;
    cluster.admit("n2").await;
    cluster.wait_until("both vote and hold one epoch", |cluster| cluster.is_steady(2)).await;
    let first = cluster.trusted().await;
    let [old] = first.as_slice() else { panic!("{first:?}") };
    cluster.wait_until("the first CA issued", |cluster| cluster.issued_by(old)).await;

    let soon = Span(3_000);
    cluster
        .leader()
        .cluster_ca
        .rotate(&mut cluster.request_context(Action::RotateClusterCa), soon)
        .await
        .unwrap();
    let twice = cluster
        .leader()
        .cluster_ca
        .rotate(&mut cluster.request_context(Action::RotateClusterCa), soon)
        .await;
    assert!(matches!(twice, Err(Error::WrongState(_))), "{twice:?}");
    let announced = cluster.trusted().await;
    let [current, next] = announced.as_slice() else { panic!("{announced:?}") };
    assert_eq!(current, old);
    assert!(cluster.issued_by(old), "the next CA must not issue yet");

    cluster.wait_until("the next CA issued", |cluster| cluster.issued_by(next)).await;
    assert_eq!(
        cluster.trusted().await,
        [next.clone(), old.clone()],
        "the old CA must still be trusted"
    );
    let view = cluster
        .leader()
        .cluster_ca
        .show(&mut cluster.request_context(Action::ShowClusterCa))
        .await
        .unwrap()
        .value;
    assert!(view.next_issues_from.is_none() && view.former_until.is_some());

    cluster
        .leader()
        .cluster_ca
        .drop_former(&mut cluster.request_context(Action::DropFormerClusterCa))
        .await
        .unwrap();
    assert_eq!(cluster.trusted().await, std::slice::from_ref(next));
    cluster
        .leader()
        .cluster_ca
        .rotate(&mut cluster.request_context(Action::RotateClusterCa), Span(0))
        .await
        .unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_gets_no_certificate_for_the_names_of_others() {
    use rcgen::PublicKeyData;
    let cluster = TestCluster::three_nodes().await;
    let [leader, member, other] = cluster.leader_first();
    let own = format!("n{member}.test");
    let others = format!("n{other}.test");
    let requested = [others.clone(), format!("N{other}"), "kms.test".into(), "bank.test".into()];
    let spki = rcgen::KeyPair::generate().unwrap().subject_public_key_info();
    let leader = &cluster.nodes[&leader.0];
    let issued_names = async || {
        let chain = leader.certificates.sign(member, &spki, &requested).await.unwrap();
        let names = crate::cluster_ca::names_in(&chain).unwrap();
        // Skip the node's own name at the start and the three loopback names at the end.
        names[1..names.len() - 3].to_vec()
    };
    assert_eq!(issued_names().await, [own.as_str()]);

    let mut patch = ClusterSettingsPatch::default();
    patch.safeguards.certificate_names = Some(["kms.test".into()].into());
    leader
        .settings
        .patch(&mut cluster.request_context(Action::UpdateSettings), patch)
        .await
        .unwrap();
    assert_eq!(issued_names().await, [own.as_str(), "kms.test"]);

    // The member claims another member's host. Stop its background tasks first, so that they do not
    // correct the address.
    cluster.nodes[&member.0].stop.send_replace(true);
    let peer_address = cluster.nodes[&member.0].handles.local.node().peer_address.clone();
    let moved = model::MoveMember {
        node: member,
        api_address: format!("{others}:8443"),
        peer_address,
        zone: None,
    };
    leader.handles.system.commit(moved, Instant::now() + TEST_TIMEOUT).await.unwrap();
    assert_eq!(issued_names().await, ["kms.test"]);
    cluster.stop().await;
}
