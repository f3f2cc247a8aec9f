//! A cluster whose members are connected in memory, without sockets and TLS.

use std::sync::{Arc, Mutex};

use model::{Change, Command, Receipt};
use model_types::{NodeId, OperationId};

use super::commands::{create_key, has_key};
use super::test_cluster::{TestCluster, leader_of, test_deadline, wait_until, with_timeout};
use crate::Subscriber;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_elect_a_leader_and_commit_in_memory() {
    let mut cluster = TestCluster::in_memory(3);
    let replicas = cluster.form().await;
    replicas[0].propose(create_key(1), test_deadline()).await.expect("the proposal commits");
    wait_until("all replicas apply the entry", || {
        replicas.iter().all(|replica| replica.read(|view| has_key(view, 1)))
    })
    .await;
    drop(replicas);

    cluster.kill(1);
    let rest = [cluster.replica(2), cluster.replica(3)];
    let leader = leader_of(&rest).await;
    assert_ne!(leader.status().id, NodeId(1));
    let committed =
        leader.propose(create_key(2), test_deadline()).await.expect("the proposal commits");

    // After its restart, node 1 receives the entries that it missed.
    let (first, _) = cluster.open(1).await.expect("the node restarts");
    wait_until("the node catches up", || first.status().applied_index >= committed.index).await;
    assert!(first.read(|view| has_key(view, 1) && has_key(view, 2)));
    drop((first, rest, leader));
    for node in 1..=3 {
        with_timeout(10, cluster.stop(node)).await;
    }
}

/// A subscriber that records the name of each applied change.
#[derive(Default)]
struct RecordingSubscriber(Mutex<Vec<&'static str>>);

impl Subscriber for RecordingSubscriber {
    fn applied(&self, change: &Change, _: &Receipt) {
        self.0.lock().expect("no panic").push(change.name());
    }

    fn replaced(&self) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_replica_notifies_its_subscribers() {
    let mut cluster = TestCluster::in_memory(3);
    let subscribers = [(); 3].map(|()| Arc::new(RecordingSubscriber::default()));
    let replicas = cluster
        .form_with(|replicas| {
            for (replica, subscriber) in replicas.iter().zip(&subscribers) {
                replica.subscribe(subscriber.clone());
            }
        })
        .await;
    // Subscribers must not hear of the second command (a deduplicated retry) or the third (a
    // duplicate key name).
    let taken = Command { operation: OperationId([9; 16]), ..create_key(1) };
    for command in [create_key(1), create_key(1), taken, create_key(2)] {
        let _ = replicas[0].propose(command, test_deadline()).await.expect("the proposal commits");
    }
    wait_until("all subscribers are notified", || {
        subscribers.iter().all(|subscriber| subscriber.0.lock().expect("no panic").len() >= 3)
    })
    .await;
    for subscriber in &subscribers {
        assert_eq!(
            *subscriber.0.lock().expect("no panic"),
            ["Initialise", "CreateKey", "CreateKey"]
        );
    }
    drop(replicas);
    for node in 1..=3 {
        with_timeout(10, cluster.stop(node)).await;
    }
}
