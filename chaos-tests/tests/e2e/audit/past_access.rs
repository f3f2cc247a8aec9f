//! Past access on the command line and in the report.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use serde_json::{Value, json};

use crate::e2e::support::callers::{TestCaller, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_and_the_report_list_a_revoked_grant() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    root.namespace("default").await;
    let support = root.token("default", &[]).await;
    let grant = json!({"grantee": support.principal, "operations": ["encrypt"]});
    let grant = root.send("POST /v1/keys/k/grants", grant).await.ok();
    support.encrypt("default", "k").await.ok();
    root.call(&format!("DELETE /v1/keys/k/grants/{}", text(&grant["id"]))).await.ok();
    let row_in = |answer: &Value| {
        let mut rows = answer["periods"].as_array().unwrap().iter();
        rows.find(|row| row["principal"] == *support.principal).unwrap().clone()
    };

    let output = run(&mut cluster
        .cli_command(&["who-can", "encrypt", "--key", "k", "--from", "30d", "-o", "json"]))
    .await;
    assert!(output.status.success(), "{}", output_text(&output));
    let mut row = row_in(&serde_json::from_slice(&output.stdout).unwrap());
    assert_eq!(row["through"], format!("grant {}", text(&grant["id"])));
    assert_eq!((&row["used"], &row["given_by_name"]), (&json!(true), &json!("bootstrap")));
    for node in 0..3 {
        let question = json!({"action": "encrypt", "key": "k"});
        assert_eq!(row_in(&root.at(node).send("POST /v1/who-could", question).await.ok()), row);
    }

    let files = root.client.report(&wire::ReportPeriod::default(), drop).await.unwrap();
    let report: Value = serde_json::from_str(&files.json).unwrap();
    row["namespace"] = json!("default");
    row["key"] = json!("k");
    row["actions"] = json!(["encrypt"]);
    row["used_actions"] = json!(["encrypt"]);
    assert_eq!(row_in(&report["report"]["past_access"]), row);
    assert!(files.html.contains(&format!(">{}</span></td>", text(&row["through"]))));

    a_wrapped_export_may_have_used_the_wrapping_key(&root).await;
}

async fn a_wrapped_export_may_have_used_the_wrapping_key(root: &TestCaller) {
    root.send("POST /v1/keys", json!({"name": "outer", "algorithm": "aes-128-kwp"})).await.ok();
    root.send("POST /v1/keys", json!({"name": "inner", "export": "plaintext"})).await.ok();
    let policy = r#"permit(principal, action == Action::"export_key", resource);"#;
    root.send("PUT /v1/policies/export", json!({"text": policy})).await.ok();
    let used = async || {
        let answer =
            root.send("POST /v1/who-could", json!({"action": "wrap", "key": "outer"})).await.ok();
        let mut rows = answer["periods"].as_array().unwrap().iter();
        rows.find(|row| row["name"] == "bootstrap").unwrap()["used"].as_bool()
    };
    assert_eq!(used().await, Some(false));
    root.send("POST /v1/keys/outer/wrap", json!({"key": "inner"})).await.ok();
    assert_eq!(used().await, None);
}
