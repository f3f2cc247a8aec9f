//! Tests that nodes are shown and accepted by name.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::json;

use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{TestCaller, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_shown_and_accepted_by_name() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    cluster.make_leader(0).await;
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "k"})).await;
    let response = root.at(1).encrypt("default", "k").await;
    response.ok();
    assert_eq!(response.header(wire::header::NODE), cluster.nodes[1].id.to_string());
    assert_eq!(response.header(wire::header::NODE_NAME), "n2");
    let computed_by = response.header(wire::header::COMPUTED_BY);
    let computer = cluster.nodes.iter().find(|node| node.id.to_string() == computed_by).unwrap();
    assert_eq!(response.header(wire::header::COMPUTED_BY_NAME), computer.name);

    // This caller may not read the status of the cluster.
    let auditor = root.mint("default", &["auditor"]).await.ok();
    root.with_token_from(&auditor).call("GET /v1/cluster").await.assert_code("forbidden");
    let auditor = text(&auditor["token"]);
    let status = run_as(&cluster, auditor, "status").await;
    for (row, node) in status.lines().skip(1).zip(&cluster.nodes) {
        let cells: Vec<_> = row.split_whitespace().collect();
        assert_eq!(cells[1], node.name, "{status}");
        assert!(cluster.nodes.iter().any(|leader| leader.name == cells[4]), "{status}");
    }

    let id = cluster.nodes[1].id;
    let label = format!("n2 (id {id})");
    root.send("PATCH /v1/cluster/settings", json!({"min_destruction_after": "0s"})).await.ok();
    root.send("POST /v1/keys/k/schedule-destruction", json!({"after": "0s"})).await.ok();
    eventually("the key is destroyed", async || {
        root.call("GET /v1/keys/k").await.ok()["state"] == "destroyed"
    })
    .await;
    assert_contains(&run_as(&cluster, auditor, "key show k").await, &label);
    assert_contains(
        &run_cli(&cluster, &format!("cluster cordon {id}"), 0),
        &format!("cordoned {label}"),
    );
    assert_contains(
        &run_cli(&cluster, "cluster transfer-leader --to n2", 2),
        &format!("{label} cannot lead"),
    );

    cluster.kill(1);
    assert_contains(&run_cli(&cluster, "audit status --check", 2), &format!("{label} is down"));
    run_cli(&cluster, "cluster remove n2 --force --yes", 0);

    // The name outlives the membership.
    assert_contains(&run_cli(&cluster, "cluster uncordon n2", 1), "n2 was removed");
    assert_contains(
        &run_cli(&cluster, &format!("cluster uncordon {id}"), 2),
        &format!("{label} was removed"),
    );
    assert_contains(&run_as(&cluster, auditor, "audit activity --node n2").await, "encrypt");
    assert_contains(
        &run_as(&cluster, auditor, &format!("audit show {}", response.leaf())).await,
        &label,
    );
    assert_contains(
        &run_cli(&cluster, "cluster evict n2 --hsm-lost --yes", 0),
        &format!("removed {label}"),
    );
    run_cli(&cluster, "cluster exposed n2", 0);

    let browser = TestCaller::anonymous(&cluster);
    let session = browser.login(json!({"method": "token", "secret": cluster.token})).await.ok();
    let cookie = format!("__Secure-strongroom_session={}", text(&session["token"]));
    let page = browser
        .with_header("cookie", &cookie)
        .call(&format!("GET /ui/audit/{}", response.leaf()))
        .await;
    assert_contains(&String::from_utf8_lossy(&page.response.body), &label);
}

async fn run_as(cluster: &DevCluster, token: &str, line: &str) -> String {
    let mut command = cluster.cli_command(&line.split(' ').collect::<Vec<_>>());
    let output =
        run(command.env("STRONGROOM_TOKEN", token).env("STRONGROOM_NAMESPACE", "default")).await;
    assert!(
        output.status.success() && !output.stdout.is_empty(),
        "{line}: {}",
        output_text(&output)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
fn assert_contains(output: &str, expected: &str) {
    assert!(output.contains(expected), "expected {expected:?} in: {output}");
}
