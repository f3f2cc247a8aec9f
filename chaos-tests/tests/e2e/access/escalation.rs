//! Tests that the `minting` setting switches the privilege-escalation check. The access service's
//! own tests cover each kind of grant.

use serde_json::json;
use wire::Minting;

use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minting_changes_with_the_operators_signatures_only() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    let operator = root.token(CLUSTER, &["operator"]).await;
    let key = cluster.operator_key.display();
    for (from, to, minted) in [("within", "open", "forbidden"), ("open", "within", "ok")] {
        for body in [json!({"minting": to}), json!({"minting": null})] {
            assert_ne!(root.send("PATCH /v1/cluster/settings", body).await.body["minting"], to);
        }
        root.send("PATCH /v1/cluster/settings", json!({"minting": to}))
            .await
            .assert_code("forbidden");
        assert_eq!(root.call("GET /v1/cluster/settings").await.ok()["minting"], from);
        operator.mint("default", &["user"]).await.assert_code(minted);
        // Without a namespace in the path, `operator` is a cluster-wide role.
        for (role, code) in [("operator", "ok"), ("admin", minted)] {
            let body = json!({"name": "t", "roles": [role]});
            let response = operator.send("POST /v1/tokens?dry_run=true", body).await;
            assert!(response.assert_code(code).code() == "ok" || !response.detail().is_empty());
        }
        run_cli(&cluster, &format!("cluster settings --minting {to} --operator-key {key}"), 0);
    }
    operator.mint("default", &["user"]).await.assert_code("forbidden");
}
