//! Only a token that was created as renewable can renew itself.

use serde_json::json;

use crate::e2e::approvals::Team;
use crate::e2e::support::callers::TestCaller;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewable_token_renews_only_itself_and_needs_no_approval() {
    let team = Team::start(1).await;
    let ann = &team.ann;
    ann.send("POST /v1/tokens", json!({"name": "t", "renewable": true}))
        .await
        .assert_code("invalid_argument");
    ann.namespace("shop").await;
    let body = json!({"name": "t", "ttl": "1h", "renewable": true});
    let tenant = ann.with_token_from(&ann.send("POST /v1/namespaces/shop/tokens", body).await.ok());
    tenant.call(&format!("POST /v1/tokens/{}/renew", tenant.id())).await.ok();
    team.enable_dual_control();
    let create = async |renewable: bool| {
        let body = json!({"name": "t", "roles": ["user"], "ttl": "1h", "renewable": renewable});
        let created = team.approved("POST /v1/tokens", body).await;
        assert_eq!(ann.audit_record(&created).await.details.contains_key("renewable"), renewable);
        ann.with_token_from(&created.ok())
    };
    let renewable = create(true).await;
    let other = create(true).await;
    let ordinary = create(false).await;
    let renew = async |caller: &TestCaller, token: &TestCaller| {
        caller.send(&format!("POST /v1/tokens/{}/renew", token.id()), json!({"ttl": "9d"})).await
    };
    let end = |token: &serde_json::Value| {
        serde_json::from_value::<wire::Time>(token["expires_at"].clone()).unwrap()
    };

    let first = renew(&renewable, &renewable).await.ok();
    assert_eq!(first["renewable"], true);
    assert!(
        end(&first).0 <= wire::Time::now().0 + 3_600_000,
        "a renewal is limited to the original lifetime"
    );
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    let second = renew(&renewable, &renewable).await.ok();
    assert!(end(&first) < end(&second));
    renew(&ordinary, &ordinary).await.assert_code("forbidden");
    renew(&renewable, &other).await.assert_code("forbidden");

    let child = json!({"parent": "self", "ttl": "30d", "renewable": true});
    let child = ann.with_token_from(&renewable.send("POST /v1/tokens", child).await.ok());
    assert_eq!(end(&renew(&child, &child).await.ok()), end(&second));
    ann.call(&format!("DELETE /v1/tokens/{}", renewable.id())).await.ok();
    for token in [&renewable, &child] {
        renew(token, token).await.assert_code("unauthenticated");
    }
}
