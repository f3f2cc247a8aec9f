//! The audit log names the operators who signed, also when each signs on their own machine.

use std::fs;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::operations::restore::side_effects::new_recipient;
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node};

/// Makes Ann, Bob and Cyd the operators, two of whom must sign. Cyd gets no name. Returns their public keys.
fn name_operators(cluster: &DevCluster) -> [String; 3] {
    let keys = ["ann", "bob", "cyd"].map(|name| {
        run_cli(cluster, &format!("cluster operators public --operator-key {name}"), 0)[..64]
            .to_owned()
    });
    run_cli(
        cluster,
        &format!(
            "cluster operators prepare --threshold 2 --out new --operator {}",
            keys.join(" --operator ")
        ),
        0,
    );
    let signers = format!(
        "--operator-key ann --operator-key bob --operator-key cyd --operator-key {}",
        cluster.operator_key.display()
    );
    run_cli(cluster, &format!("cluster operators sign --change new --yes {signers}"), 0);
    run_cli(cluster, "cluster operators rotate --change new --reason handover", 0);
    let name = format!(
        "cluster operators name ann={} bob={} --change names --operator-key",
        keys[0],
        &keys[1][..8]
    );
    assert!(
        run_cli(cluster, &format!("{name} ann --reason naming"), 2).contains("signatures of 2")
    );
    run_cli(cluster, &format!("{name} bob"), 0);
    keys
}

/// Returns the sorted signers and the reason in the newest record of `action`.
async fn signed(cluster: &DevCluster, action: &str) -> (String, String) {
    let query = [("action", Some(action.into())), ("outcome", Some("done".into()))];
    let details = cluster.client().audit_entries(&query).await.unwrap().entries.remove(0).details;
    let mut signers: Vec<_> = details["signers"].split(',').collect();
    assert_eq!(details["signer_keys"].split(',').count(), signers.len());
    signers.sort_by_key(|it| (it.len(), *it));
    (signers.join(" "), details.get("reason").cloned().unwrap_or_default())
}

/// Runs a command that has only Ann's key, lets Bob sign its file, and runs it again.
fn with_offline_signature(cluster: &DevCluster, command: &str) -> Value {
    let first = run_cli(cluster, &format!("{command} --change member --operator-key ann"), 1);
    let shown = run_cli(cluster, "operator sign member --operator-key bob --yes", 0);
    let fingerprint = shown
        .lines()
        .find_map(|it| it.strip_prefix("fingerprint"))
        .unwrap()
        .trim_start_matches([':', ' ']);
    assert!(
        first.contains("1 operators signed") && first.contains(fingerprint),
        "{first}\n{shown}"
    );
    let output = run_cli(cluster, &format!("{command} --change member"), 0);
    serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_list_the_signers_and_their_reason() {
    let mut cluster = one_node(Minting::Open).await;
    let keys = name_operators(&cluster);
    assert_eq!(signed(&cluster, "rotate_operators").await.1, "handover");
    assert_eq!(signed(&cluster, "name_operators").await.1, "naming");
    let config = cluster.nodes[0].config.display().to_string();
    let cyd = &keys[2][..16];
    let taken = run_cli(
        &cluster,
        &format!("cluster operators name ann={cyd} --operator-key ann --operator-key bob"),
        2,
    );
    assert!(taken.contains("different name"), "{taken}");
    for (command, action) in [
        ("cluster settings --minting within", "update_settings"),
        ("cluster join-token --auto-approve", "grant_joins"),
        ("recovery-kit create --out kit", "pin_recovery_kit"),
        (&format!("recover-access --config {config}"), "recover_access"),
    ] {
        run_cli(
            &cluster,
            &format!("{command} --operator-key ann --operator-key cyd --reason=Größe&x=1"),
            0,
        );
        assert_eq!(
            signed(&cluster, action).await,
            (format!("ann {cyd}"), "Größe&x=1".into()),
            "{action}"
        );
    }
    TestCaller::root(&cluster)
        .send("PATCH /v1/cluster/settings?reason=a%0Ab", json!({}))
        .await
        .assert_code("malformed");

    run_cli(&cluster, "key create k", 0);
    run_cli(&cluster, &format!("backup -r {} --out backup", new_recipient(&cluster)), 0);
    run_cli(&cluster, "key disable k", 0);
    assert!(run_cli(&cluster, "backup tombstones --out tombstones", 0).contains("operator sign"));
    cluster.kill(0);
    cluster.await_exit(0).await;
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let restore = format!(
        "restore --config {config} --from backup --identity identity --tombstones tombstones --reason fire"
    );
    for signer in ["bob", "cyd"] {
        assert!(
            run_cli(&cluster, &format!("{restore} --change member"), 1)
                .contains("expected signatures of 2")
        );
        run_cli(&cluster, &format!("operator sign tombstones --operator-key {signer} --yes"), 0);
    }
    cluster.token = with_offline_signature(&cluster, &restore)["token"].as_str().unwrap().into();
    cluster.restart(0).await;
    assert_eq!(TestCaller::root(&cluster).call("GET /v1/keys/k").await.ok()["state"], "disabled");
    assert_eq!(signed(&cluster, "succeeded").await, ("ann bob".into(), "fire".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_takes_signatures_from_other_machines() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    name_operators(&cluster);
    cluster.await_caught_up().await;
    for node in 0..3 {
        cluster.kill(node);
        cluster.await_exit(node).await;
    }
    let config = cluster.nodes[0].config.display();
    let recover = format!(
        "recover --config {config} --i-know-that-these-nodes-are-gone n2,n3 --reason flood"
    );
    cluster.nodes[0].id = with_offline_signature(&cluster, &recover)["node_id"].as_u64().unwrap();
    cluster.restart(0).await;
    assert_eq!(signed(&cluster, "succeeded").await, ("ann bob".into(), "flood".into()));

    let other_label = fs::read_to_string(cluster.folder().join("member"))
        .unwrap()
        .replacen("member", "settings", 1);
    fs::write(cluster.folder().join("other"), other_label).unwrap();
    assert!(
        run_cli(&cluster, "operator sign other --operator-key bob --yes", 1)
            .contains("it must come from")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_auditor_lists_sinks_without_the_credentials_in_their_urls() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let url = format!("https://{}/hook/secret", cluster.nodes[0].address);
    root.send(
        "POST /v1/audit/sinks",
        json!({"id": "s", "kind": "webhook", "options": {"url": url, "secret": "0123456789abcdef"}}),
    )
    .await
    .ok();
    let expected = url.replace("hook/secret", "...");
    for (caller, has_digest) in [(root.token(CLUSTER, &["auditor"]).await, false), (root, true)] {
        let listed = caller.call("GET /v1/audit/sinks").await.ok()["sinks"][0].take();
        assert!(!listed["failure"].to_string().contains("secret"));
        assert_eq!(listed["options"]["url"], expected);
        assert_eq!(listed["url_sha256"].is_string(), has_digest);
        assert_eq!(caller.call("GET /v1/audit/sinks/s").await.ok()["options"]["url"], expected);
    }
}
