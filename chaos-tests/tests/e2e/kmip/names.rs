//! Tests that the CLI finds and shows revoked certificates and machines by name.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};

use super::TestClient;
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_certificates_and_machines_keep_their_names() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    let mut old = TestClient::new(&cluster, 0).await;
    let machine = old.principal().to_owned();
    let renewal = json!({"name": "renewed", "principal": machine});
    let mut new = TestClient::with(&cluster, 0, renewal).await;
    let object = old.create_active([]).await;
    new.material(&object).await;
    let machine_id = machine.strip_prefix("machine:").unwrap();
    let machine_name = format!("db-{}", &machine_id[..8]);
    root.call(&format!("DELETE /v1/machines/{machine_id}")).await.ok();

    let search = |name: &str| {
        let output = run_cli(&cluster, &format!("audit search --principal {name} -o json"), 0);
        let mut documents = serde_json::Deserializer::from_str(&output).into_iter::<Value>();
        documents.next().unwrap().unwrap()["entries"].as_array().unwrap().clone()
    };
    for (name, expected) in [
        ("db", "activate_key create_key"),
        ("certificate:renewed", "export_key"),
        (&format!("machine:{machine_name}"), "export_key activate_key create_key"),
    ] {
        let entries = search(name);
        let writes = entries.iter().filter(|entry| entry["outcome"] != "noted");
        let actions: Vec<_> = writes.map(|entry| text(&entry["action"])).collect();
        assert_eq!(actions.join(" "), expected, "{name}");
    }
    let record = run_cli(&cluster, &format!("audit show {} -o wide", search("db")[0]["leaf"]), 0);
    assert!(record.contains(" (db)"), "{record}");
    let summary = run_cli(&cluster, "audit activity db -o wide", 0);
    assert!(summary.contains(&format!("{machine} ({machine_name})")), "{summary}");

    let certificate = format!("certificate:{}", text(&old.registered["id"]));
    let expected = json!({
        "names": {&certificate: "db"}, "namespaces": {&certificate: "default"},
        "removed": [certificate], "acts_as": {&certificate: machine},
    });
    for node in 0..cluster.nodes.len() {
        let lookup = root.at(node).send("POST /v1/principals/names", json!({"principals": ["db"]}));
        assert_eq!(lookup.await.ok(), expected);
    }
}
