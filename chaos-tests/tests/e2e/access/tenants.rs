//! Tests that a tenant or logged-in user cannot observe or disrupt other tenants.

use chaos_tests::issuer::Signer;
use serde_json::json;
use wire::Minting;

use crate::e2e::support::callers::{CLUSTER, TestCaller, field_values, one_node, statement, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_neither_sees_nor_hinders_the_others() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    for name in ["default", "a", "b"] {
        root.namespace(name).await;
    }
    sessions_are_cluster_scoped(&root, &TestCaller::anonymous(&cluster)).await;
    a_new_token_cannot_escape_a_forbid(&root).await;
    a_namespace_shows_only_its_own_data(&root, &TestCaller::anonymous(&cluster)).await;
}

async fn sessions_are_cluster_scoped(root: &TestCaller, anonymous: &TestCaller) {
    let signer = Signer::eddsa("https://idp.test");
    root.put_issuer("idp", &signer.issuer()).await.ok();
    let login = anonymous.login(json!({"method": "jwt", "jwt": signer.jwt("one")})).await.ok();
    let session = root.with_token_from(&login);
    let tenant = root.token("default", &["admin"]).await;
    let end = format!("DELETE /v1/tokens/{}", text(&login["id"]));
    assert_eq!(tenant.call("GET /v1/tokens?kind=session").await.ok()["tokens"], json!([]));
    tenant.call(&end).await.assert_code("forbidden");

    let counted =
        async || root.call("GET /v1/namespaces/default").await.ok()["counts"]["tokens"].clone();
    let before = counted().await;
    for _ in 0..16 {
        session.send("POST /v1/tokens", json!({"parent": "self"})).await.ok();
    }
    session.send("POST /v1/tokens", json!({"parent": "self"})).await.assert_code("quota_exceeded");
    assert!(before.is_u64() && counted().await == before);
    root.call(&end).await.ok();

    tenant.call("POST /v1/namespaces/default/freeze").await.ok();
    root.send("POST /v1/tokens", json!({"name": "t", "roles": ["operator"]})).await.ok();
    root.call("POST /v1/namespaces/default/thaw").await.ok();
}

async fn a_new_token_cannot_escape_a_forbid(root: &TestCaller) {
    let maker = root.token(CLUSTER, &["operator", "user"]).await;
    let by_name = r#"forbid(principal is Token, action, resource) when { principal.name == "x" };"#;
    let by_condition = r#"forbid(principal, action, resource) when { principal is Token && principal.name == "x" };"#;
    for (scope, forbid) in [
        ("a/keys/k", statement("forbid", &maker.principal, "use_keys", "").as_str()),
        ("a", by_name),
        ("a", by_condition),
    ] {
        maker.mint("a", &["user"]).await.ok();
        root.put_policy(scope, "stop", forbid).await.ok();
        assert!(
            maker
                .mint("a", &["user"])
                .await
                .assert_code("forbidden")
                .detail()
                .contains("a forbid in")
        );
        maker.mint("b", &["user"]).await.ok();
        root.call(&format!("DELETE /v1/namespaces/{scope}/policies/stop")).await.ok();
    }
    let machine = root.machine("a", "job").await;
    let hidden =
        statement("permit", &machine, "use_keys", "").replace("machine/", r"\u{6d}achine/");
    root.put_policy("a", "hidden", &hidden).await.assert_code("invalid_policy");
}

async fn a_namespace_shows_only_its_own_data(root: &TestCaller, anonymous: &TestCaller) {
    let auditor = root.token("a", &["auditor"]).await;
    let parent = root.token("a", &["user"]).await;
    root.bind("b", &parent.principal, "officer").await.ok();
    let listed = auditor.call("GET /v1/namespaces/a/tokens").await.ok().to_string();
    assert!(listed.contains(parent.id()) && !listed.contains("officer"), "{listed}");

    let child = json!({"name": "c", "parent": "self", "roles": ["user"], "ttl": "1h"});
    let child = parent.send("POST /v1/namespaces/a/tokens", child).await.ok();
    let renew = |namespace| {
        parent.send(
            &format!("POST /v1/namespaces/{namespace}/tokens/{}/renew", text(&child["id"])),
            json!({}),
        )
    };
    renew("b").await.assert_code("not_found");
    root.call("POST /v1/namespaces/a/freeze").await.ok();
    renew("a").await.assert_code("frozen");
    root.call("POST /v1/namespaces/a/thaw").await.ok();
    renew("a").await.ok();

    let secret = root.secret("a", "job").await.ok();
    anonymous.login(json!({"method": "machine", "secret": secret["secret"]})).await.ok();
    let entries = auditor.call("GET /v1/namespaces/a/audit/entries").await.ok();
    let actions = field_values(&entries["entries"], "action");
    assert!(actions.contains(&"thaw_namespace") && actions.contains(&"login"), "{actions:?}");
}
