//! Tests disaster recovery: seeding a new cluster's first replica from existing records, and adding
//! members to it.

use std::collections::BTreeMap;

use model::{Changes, Records};
use model_types::NodeId;

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, leader_of, test_deadline, wait_until};
use crate::{OpenError, SurvivingReplica, seed_replica};

/// Collects all records into a map.
fn records(from: &impl Records) -> BTreeMap<Vec<u8>, Vec<u8>> {
    from.scan(&[], None, usize::MAX).expect("read succeeds").into_iter().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seeded_replica_leads_and_others_join() {
    let mut cluster = TestCluster::new(3);
    let first = cluster.create(1).await;
    first.initialise().await.expect("the cluster bootstraps");
    first
        .propose(super::commands::initialise(), test_deadline())
        .await
        .expect("the proposal commits");
    for number in 1..=40 {
        first.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    let base = first.read(|view| records(view));
    let term = first.status().term + 5;
    let index = first.status().applied_index + 100;
    cluster.stop(1).await;

    let extra: Changes = [(vec![200, 1], Some(vec![9]))].into();
    let config = cluster.config(2);
    let seeded = {
        let config = config.clone();
        let base = base.clone();
        let extra = extra.clone();
        let seeded = tokio::task::spawn_blocking(move || {
            seed_replica(&config, (term, index), &base, &extra)
        });
        seeded.await.expect("no panic").expect("the replica is seeded")
    };
    let second_attempt =
        tokio::task::spawn_blocking(move || seed_replica(&config, (1, 1), &base, &extra));
    assert!(matches!(second_attempt.await.expect("no panic"), Err(OpenError::NotEmpty(_))));

    let (second, report) = cluster.open(2).await.expect("opening succeeds");
    assert_eq!((report.applied_index, report.last_log_index), (index, index));
    assert_eq!(second.status().state_digest.value, seeded.digest);
    leader_of(std::slice::from_ref(&second)).await;
    assert!(second.status().term > term);
    let committed =
        second.propose(create_key(41), test_deadline()).await.expect("the proposal commits");
    assert!(committed.index > index);
    assert!((1..=41).all(|number| second.read(|view| has_key(view, number))));

    let third = cluster.create(3).await;
    second.add_learner(NodeId(3), test_deadline()).await.expect("the learner is added");
    second.promote(NodeId(3), test_deadline()).await.expect("the learner is promoted");
    wait_until("node 3 catches up", || third.read(|view| has_key(view, 41))).await;
    assert_eq!(third.read(|view| records(view)), second.read(|view| records(view)));

    cluster.stop(2).await;
    cluster.open(2).await.expect("the node restarts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn surviving_replica_exposes_its_whole_log_unmodified() {
    let mut cluster = TestCluster::new(3);
    let replicas = cluster.form().await;
    let leader = leader_of(&replicas).await;
    for number in 1..=30 {
        leader.propose(create_key(number), test_deadline()).await.expect("the proposal commits");
    }
    let node = leader.status().id.0;
    // Kill both followers, so that the next entry is appended on the leader but never committed.
    for other in (1..=3).filter(|other| *other != node) {
        cluster.kill(other);
    }
    let late = tokio::time::Instant::now() + std::time::Duration::from_millis(300);
    let _ = leader.propose(create_key(31), late).await;
    let last = leader.status().last_log_index;
    drop((replicas, leader));
    cluster.kill(node);

    let config = cluster.config(node);
    let read_fn = || {
        let config = config.clone();
        tokio::task::spawn_blocking(move || {
            let survivor = SurvivingReplica::open(&config).expect("opening succeeds");
            let observed = (survivor.last_index(), survivor.committed_index(), survivor.voters());
            let keys = (1..=31).filter(|number| has_key(&survivor, *number)).count() as u64;
            assert!(survivor.term() >= survivor.last_term());
            survivor.close();
            (observed, keys)
        })
    };
    let ((index, committed, voters), keys) = read_fn().await.expect("no panic");
    assert_eq!(index, last);
    assert!(committed <= index);
    assert_eq!(voters, [[NodeId(1), NodeId(2), NodeId(3)]]);
    assert!(keys >= 30, "{keys}");
    assert_eq!(read_fn().await.expect("no panic"), ((index, committed, voters), keys));
}
