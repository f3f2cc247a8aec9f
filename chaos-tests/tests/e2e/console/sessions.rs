//! Sign-in links, and sessions that derive from a token or another session.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::{Minting, Time};

use crate::e2e::support::callers::{TestCaller, TestResponse, one_node, text};

fn with_token(token: &Value) -> Value {
    json!({"method": "token", "secret": token["token"]})
}

fn with_link(link: &Value) -> Value {
    json!({"method": "link", "secret": link["code"]})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_is_no_token_and_works_once_across_all_nodes() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let root = TestCaller::root(&cluster);
    let anonymous = TestCaller::anonymous(&cluster);
    let link = root.call("POST /v1/auth/links").await.ok();
    let end: Time = text(&link["expires_at"]).parse().unwrap();
    assert!(end.0 <= Time::now().0 + 301_000);
    assert_eq!(root.call("GET /v1/tokens?kind=session").await.ok()["tokens"], json!([]));
    root.with_token(text(&link["code"])).call("GET /v1/keys").await.assert_code("unauthenticated");
    anonymous
        .login(json!({"method": "token", "secret": link["code"]}))
        .await
        .assert_code("unauthenticated");
    anonymous
        .login(json!({"method": "link", "secret": cluster.token}))
        .await
        .assert_code("unauthenticated");

    let logins = join_all((0..6).map(|it| anonymous.at(it % 3).login(with_link(&link)))).await;
    let mut codes: Vec<_> = logins.iter().map(TestResponse::code).collect();
    codes.sort_unstable();
    assert_eq!(codes, [&["ok"][..], &["unauthenticated"; 5]].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_derived_session_has_the_limits_of_its_token_and_ends_with_it() {
    let mut cluster = one_node(Minting::Open).await;
    cluster.disable_login_throttling(0).await;
    let root = TestCaller::root(&cluster);
    let elsewhere = TestCaller::from_address(&cluster, 9).await;
    root.namespace("default").await;
    let new = json!({"name": "ann", "roles": ["user"], "ttl": "1h", "source": ["127.0.0.1/32"]});
    let token = root.send("POST /v1/tokens", new).await.ok();
    let parent = root.with_token_from(&token);
    let link = async || with_link(&parent.call("POST /v1/auth/links").await.ok());
    let identity = parent.call("GET /v1/auth/self").await.ok();

    let mut sessions = Vec::new();
    for login in [with_token(&token), link().await] {
        elsewhere.login(login.clone()).await.assert_code("unauthenticated");
        let created = root.login(login).await.ok();
        let session = root.with_token_from(&created);
        assert_eq!(session.call("GET /v1/auth/self").await.ok(), identity);
        let used = session.encrypt("default", "k").await;
        used.assert_code("ok");
        assert_eq!(root.audit_record(&used).await.principal, parent.principal);
        session.call("POST /v1/keys/k/rotate").await.assert_code("forbidden");
        elsewhere
            .with_token_from(&created)
            .encrypt("default", "k")
            .await
            .assert_code("unauthenticated");
        // A session cannot prolong itself.
        root.login(with_token(&created)).await.assert_code("unauthenticated");
        session.call("POST /v1/auth/links").await.assert_code("invalid_argument");
        sessions.push(session);
    }

    sessions[0].call("POST /v1/auth/logout").await.assert_code("ok");
    parent.encrypt("default", "k").await.ok();
    sessions[1].encrypt("default", "k").await.ok();
    let unused = link().await;
    root.call(&format!("DELETE /v1/tokens/{}", parent.id())).await.assert_code("ok");
    root.login(unused).await.assert_code("unauthenticated");
    for session in sessions {
        session.encrypt("default", "k").await.assert_code("unauthenticated");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_from_a_login_session_keeps_its_method_and_ends_with_its_logout() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.machine("default", "robot").await;
    let secret = root.secret("default", "robot").await.ok();
    let login = json!({"method": "machine", "machine": "robot", "secret": secret["secret"]});
    let parent = root.with_token_from(&root.login(login).await.ok());
    let link = parent.call("POST /v1/auth/links").await.ok();
    let session = root.with_token_from(&root.login(with_link(&link)).await.ok());
    assert_eq!(
        session.call("GET /v1/auth/self").await.ok(),
        parent.call("GET /v1/auth/self").await.ok()
    );
    parent.call("POST /v1/auth/logout").await.assert_code("ok");
    session.call("GET /v1/auth/self").await.assert_code("unauthenticated");
}
