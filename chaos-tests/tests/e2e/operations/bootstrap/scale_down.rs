//! Tests a scale-down in the order that Kubernetes uses: surplus pods are drained first, and only
//! the remaining pods later get the new configuration.

use std::fs;

use chaos_tests::joining_node::said;

use super::{Installation, expectation};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_node_of_a_scale_down_stays_until_it_is_no_voter() {
    let mut installation = Installation::of(5, "");
    (0..5).for_each(|node| installation.start(node));
    let init = installation.strongroom(0, &["init", "--operator-key", "-"]).await;
    assert!(init.status.success(), "{}", said(&init));
    let answer: serde_json::Value = serde_json::from_slice(&init.stdout).unwrap();
    let client =
        installation.client(answer["token"].as_str().unwrap(), answer["ca"].as_str().unwrap());

    for (remaining, survives) in [(3, 1), (1, 0)] {
        let (first, second) = (remaining + 1, remaining);
        drain_and_stop(&mut installation, first).await;
        let held = installation.strongroom(second, &["drain", "--timeout", "3s"]).await;
        assert!(said(&held).contains("is still needed"), "{}", said(&held));

        let homes = &installation.homes;
        let (before, after) = (expectation(&homes[..=first]), expectation(&homes[..remaining]));
        for home in &homes[..remaining] {
            let config = fs::read_to_string(&home.config).unwrap();
            fs::write(&home.config, config.replace(&before, &after)).unwrap();
        }
        drain_and_stop(&mut installation, second).await;
        assert_eq!(client.cluster().await.unwrap().survives.nodes, survives);
    }
    let key = wire::CreateKey { name: "alone".into(), ..wire::CreateKey::default() };
    client.create_key(&key).await.unwrap();
}

async fn drain_and_stop(installation: &mut Installation, node: usize) {
    let drained = installation.strongroom(node, &["drain"]).await;
    assert!(drained.status.success(), "{}", said(&drained));
    installation.running[node] = None;
}
