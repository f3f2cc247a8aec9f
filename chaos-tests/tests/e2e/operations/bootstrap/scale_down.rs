//! Tests a scale-down in the order that Kubernetes uses: surplus pods are drained first, and only
//! the remaining pods later get the new configuration.

use std::fs;

use chaos_tests::joining_node::output_text;

use super::{BootstrapFixture, member_settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_node_of_a_scale_down_stays_until_it_is_no_voter() {
    let mut fixture = BootstrapFixture::with_nodes(5, "");
    (0..5).for_each(|node| fixture.start(node));
    let init = fixture.strongroom(0, &["init", "--operator-key", "-"]).await;
    assert!(init.status.success(), "{}", output_text(&init));
    let response: serde_json::Value = serde_json::from_slice(&init.stdout).unwrap();
    let client =
        fixture.client(response["token"].as_str().unwrap(), response["ca"].as_str().unwrap());

    for (remaining, survives) in [(3, 1), (1, 0)] {
        let first = remaining + 1;
        let second = remaining;
        drain_and_stop(&mut fixture, first).await;
        let blocked = fixture.strongroom(second, &["drain", "--timeout", "3s"]).await;
        assert!(output_text(&blocked).contains("is still needed"), "{}", output_text(&blocked));

        let node_files = &fixture.nodes;
        let before = member_settings(&node_files[..=first]);
        let after = member_settings(&node_files[..remaining]);
        for files in &node_files[..remaining] {
            let config = fs::read_to_string(&files.config).unwrap();
            fs::write(&files.config, config.replace(&before, &after)).unwrap();
        }
        drain_and_stop(&mut fixture, second).await;
        assert_eq!(client.cluster().await.unwrap().survives.nodes, survives);
    }
    let key = wire::CreateKey { name: "alone".into(), ..wire::CreateKey::default() };
    client.create_key(&key).await.unwrap();
}

async fn drain_and_stop(fixture: &mut BootstrapFixture, node: usize) {
    let drained = fixture.strongroom(node, &["drain"]).await;
    assert!(drained.status.success(), "{}", output_text(&drained));
    fixture.running[node] = None;
}
