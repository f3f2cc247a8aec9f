//! Tests that KEK rotation, joining and eviction all work while one voter is down.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::Outcome;
use chaos_tests::joining_node::output_text;
use chaos_tests::random::Random;
use chaos_tests::workload::{Load, LoadSize};
use tokio::time::Instant;
use wire::{NodeStatus, Role};

use crate::e2e::keys::kek_rotation::await_rotation;
use crate::e2e::operations::join::admit;
use crate::e2e::support::{check_history, clients, figure, size, until, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_join_and_evict_work_and_it_catches_up() {
    let seed = Random::seed();
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let load_size = LoadSize { keys: size("CHAOS_KEYS", 20), values: size("CHAOS_VALUES", 60) };
    let mut load = Load::values(&cluster, clients(4), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    until("encrypts succeed", Duration::from_mins(5), || acknowledged.size().1 >= load_size.values)
        .await;

    let leader = cluster.leader().await;
    let down = (leader + 1) % cluster.nodes.len();
    let evicted = (leader + 2) % cluster.nodes.len();
    cluster.kill(down);
    let started = Instant::now();
    let before = cluster.status().await.kek.epoch;
    let rotated = cluster.run_cli(&["cluster", "rotate-kek", "--wait", "--timeout", "10m"]).await;
    assert!(rotated.status.success(), "{}", output_text(&rotated));
    let status = await_rotation(&cluster, before).await;
    assert_eq!(status.kek.absent, [cluster.nodes[down].id], "the status must name the absent node");
    assert!(output_text(&rotated).contains("which do not answer"), "{}", output_text(&rotated));
    figure("seconds of a rotation without it", format!("{:.1}", started.elapsed().as_secs_f64()));

    let started = Instant::now();
    let new_node = cluster.start_joining_node("n4").await;
    let id = admit(&cluster, &new_node).await;
    new_node.add_to_cluster(&mut cluster, id);
    let joined = await_rotation(&cluster, status.kek.epoch).await;
    until_status(&cluster, "the newcomer votes", Duration::from_mins(2), |status| {
        let votes = |node: &NodeStatus| node.id == id && node.role == Some(Role::Follower);
        status.nodes.iter().any(votes)
    })
    .await;
    figure("seconds of a join without it", format!("{:.1}", started.elapsed().as_secs_f64()));

    // Stop the load first, because requests to the evicted node would fail.
    load.stop().await;
    let started = Instant::now();
    let lost = cluster.nodes[evicted].id;
    let gone =
        cluster.run_cli(&["cluster", "evict", &lost.to_string(), "--hsm-lost", "--yes"]).await;
    assert!(gone.status.success(), "{}", output_text(&gone));
    cluster.kill(evicted);
    let exposure = loop {
        let status = await_rotation(&cluster, joined.kek.epoch).await;
        let [exposure] = &status.exposures[..] else { panic!("{:?}", status.exposures) };
        if exposure.rotated_at.is_some() {
            break exposure.clone();
        }
        assert!(started.elapsed() < Duration::from_mins(5), "{exposure:?}");
    };
    assert!(exposure.versions > load_size.keys as u64, "{exposure:?}");
    figure("versions exposed by the lost slot", exposure.versions);
    figure(
        "seconds until every key was rotated",
        format!("{:.1}", started.elapsed().as_secs_f64()),
    );

    // The voter that was down must catch up on what it missed: a KEK rotation, one member joining
    // and another being removed.
    let started = Instant::now();
    cluster.restart(down).await;
    let status = await_rotation(&cluster, joined.kek.epoch).await;
    assert!(status.kek.absent.is_empty(), "{:?}", status.kek);
    figure("seconds until it caught up", format!("{:.1}", started.elapsed().as_secs_f64()));
    let values = load.acknowledged.values();
    let caller = load.caller(&cluster, 1000);
    for node in [down, 3] {
        cluster.make_leader(node).await;
        for value in &values {
            let decrypted = caller.decrypt(node, value).await;
            assert!(matches!(decrypted, Outcome::Ok(_)), "node {node} leads: {decrypted:?}");
        }
    }
    figure("values decrypted by it and by the newcomer as leader", values.len());
    check_history("voter-down", seed, &load.recorder.history());
}
