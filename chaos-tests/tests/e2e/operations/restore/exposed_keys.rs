//! Tests that after an HSM is lost, signing, MAC and key agreement keys are reported as possibly
//! compromised. They are not rotated automatically, because third parties depend on the current key
//! material.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use wire::KeyToRotate;

use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::{metric, until_status};

const LIMIT: Duration = Duration::from_mins(1);
/// Test keys that must not be rotated automatically, each named after its algorithm.
pub(super) const PINNED: [&str; 4] = ["ed25519", "hmac-sha256", "ml-kem-768", "x25519"];

pub(super) fn create_keys(cluster: &DevCluster) {
    run_cli(cluster, "key create data", 0);
    for algorithm in PINNED {
        run_cli(cluster, &format!("key create {algorithm} --algorithm {algorithm}"), 0);
    }
}

pub(super) async fn assert_only_the_data_key_is_rotated(cluster: &DevCluster) {
    let client = cluster.client();
    assert_eq!(client.key("data").await.unwrap().primary_version, 2);
    for name in PINNED {
        assert_eq!(client.key(name).await.unwrap().primary_version, 1, "{name}");
    }
    assert_eq!(names(&cluster.status().await.keys_to_rotate), PINNED);
}

fn names(keys: &[KeyToRotate]) -> Vec<&str> {
    keys.iter().map(|key| key.name.as_str()).collect()
}

/// Evicts the last node with `--hsm-lost`, and waits for the resulting key rotation.
async fn lose_an_hsm(cluster: &mut DevCluster) {
    cluster.make_leader(0).await;
    let lost = cluster.nodes.len() - 1;
    cluster.kill(lost);
    run_cli(cluster, &format!("cluster evict {} --hsm-lost --yes", cluster.nodes[lost].id), 0);
    until_status(cluster, "the rotation ends", LIMIT, |it| it.exposures[0].rotated_at.is_some())
        .await;
    assert_only_the_data_key_is_rotated(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exposed_keys_fail_the_check_until_their_owners_decide() {
    let mut cluster =
        DevCluster::start(&ClusterOptions { nodes: 5, ..ClusterOptions::default() }).await;
    create_keys(&cluster);
    lose_an_hsm(&mut cluster).await;
    let gauge = async || metric(&cluster, 1, "strongroom_exposed_keys").await;
    eventually("a follower counts them", async || gauge().await == Some(4)).await;

    run_cli(&cluster, "key create later --algorithm ed25519", 0);
    for (command, resolved) in [
        ("key rotate ed25519", 0),
        ("key compromise ed25519 --version 1 --reason lost", 1),
        ("key compromise hmac-sha256 --reason lost", 2),
        ("key accept-exposure ml-kem-768 --reason found", 3),
        ("key accept-exposure x25519 --reason found", 4),
    ] {
        assert!(run_cli(&cluster, "status --check", 2).contains("EXPOSED KEYS"));
        run_cli(&cluster, command, 0);
        assert_eq!(names(&cluster.status().await.exposed_keys), PINNED[resolved..], "{command}");
    }
    until_status(&cluster, "one failure is tolerated", LIMIT, |it| it.survives.nodes > 0).await;
    assert!(!run_cli(&cluster, "status --check", 0).contains("their owners"));
    eventually("the alert ends", async || gauge().await == Some(0)).await;
    assert!(run_cli(&cluster, "audit search --action update_key -o json", 0).contains("accepted"));
}
