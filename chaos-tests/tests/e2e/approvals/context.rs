//! What approvers learn about a request, and what happens to it when its requester is revoked.

use chaos_tests::issuer::{Signer, sha256};
use serde_json::{Value, json};
use wire::{Minting, Time};

use super::{approve, destroy, execute, held, path};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, field_values, one_node, text};

const RULE: &str = "approval-rule put destroy --operation schedule_key_destruction --approvals 1";

async fn newest_record(auditor: &TestCaller, action: &str) -> Value {
    let search = format!("GET /v1/audit/entries?key=cards&outcome=done&action={action}");
    auditor.call(&search).await.ok()["entries"][0].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn approvers_see_the_reason_and_as_much_use_as_they_may_read() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let user = root.token("default", &["user"]).await;
    let officer = root.token("default", &["officer"]).await;
    let admin = root.token("default", &["admin"]).await;
    let auditor = root.token("default", &["auditor"]).await;
    for name in ["cards", "other"] {
        root.key("default", json!({"name": name})).await;
    }
    for key in ["cards", "other", "cards"] {
        user.encrypt("default", key).await.ok();
    }
    officer.encrypt("default", "cards").await.assert_code("forbidden");
    run_cli(&cluster, RULE, 0);
    let reason = "R&D=ä\u{202e}#17";
    run_cli(&cluster, &format!("key destroy cards --after 9d --force --reason {reason}"), 2);
    let pending = &officer.call("GET /v1/approvals").await.ok()["approvals"][0];
    assert_eq!(pending["reason"], reason);
    assert_eq!(newest_record(&root, "request_approval").await["details"]["reason"], reason);

    let show = format!("GET {}", path(pending));
    assert_eq!(admin.call(&show).await.ok()["key_use"], Value::Null);
    let counters = &officer.call(&show).await.ok()["key_use"][0];
    assert_eq!((&counters["uses"], &counters["recent"]), (&json!(2), &Value::Null));
    let users = &auditor.call(&show).await.ok()["key_use"][0]["recent"]["users"];
    assert_eq!(field_values(users, "principal"), [user.principal.as_str()]);
    assert_eq!(users[0]["uses"], 2);
    let printed = run_cli(&cluster, &format!("approval show {}", text(&pending["id"])), 0);
    for expected in [
        "destruction (key cards) in the namespace default.",
        "waiting period: 9d",
        r#"(not verified): "R&D=ä\u{202e}#17""#,
        user.principal.as_str(),
    ] {
        assert!(printed.contains(expected), "{expected}: {printed}");
    }
    approve(&officer, pending).await.ok();
    assert_eq!(root.audit_record(&execute(&root, pending).await).await.details["reason"], reason);

    run_cli(&cluster, "key compromise other --reason confidential --yes", 0);
    let log = root.call("GET /v1/audit/entries?action=compromise_key").await.ok();
    assert_ne!(text(&log["entries"][0]["details"]["reason"]), "confidential");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_revocation_cancels_its_requests_but_a_logout_does_not() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let anonymous = TestCaller::anonymous(&cluster);
    let signer = Signer::es256("https://corp.test");
    root.put_issuer("corp", &signer.issuer()).await.ok();
    root.key("default", json!({"name": "cards"})).await;
    run_cli(&cluster, RULE, 0);
    let delete = |path: String| (format!("DELETE /v1/{path}"), Value::Null);
    let ban = |principal: &str| {
        ("POST /v1/principals/revoke".to_owned(), json!({"principal": principal}))
    };

    let token = root.token("default", &["officer"]).await;
    let mut cases = vec![(delete(format!("tokens/{}", token.id())), token)];
    let parent = root.token("default", &["officer"]).await;
    let child = json!({"name": "child", "roles": ["officer"], "ttl": "10m", "parent": "self"});
    let child = parent.send("POST /v1/tokens", child).await.ok();
    cases.push((delete(format!("tokens/{}", parent.id())), root.with_token_from(&child)));
    for name in ["machine", "secret"] {
        root.bind("default", &root.machine("default", name).await, "officer").await.ok();
        let secret = root.secret("default", name).await.ok();
        let login = json!({"method": "machine", "machine": name, "secret": secret["secret"]});
        let session = root.with_token_from(&anonymous.login(login).await.ok());
        let rest = if name == "secret" {
            format!("/secrets/{}", text(&secret["id"]))
        } else {
            String::new()
        };
        cases.push((delete(format!("machines/{name}{rest}")), session));
    }
    for name in ["principal", "jwt", "session", "issuer"] {
        let principal = format!("user:corp/{name}");
        root.bind("default", &principal, "officer").await.ok();
        let jwt = signer.jwt(name);
        let login = anonymous.login(json!({"method": "jwt", "jwt": jwt})).await.ok();
        let session = root.with_token(text(&login["token"]));
        let until = Time(Time::now().0 + 86_400_000);
        let denial = json!({"sha256": sha256(&jwt), "until": until});
        let revocation = match name {
            "principal" => ban(&principal),
            "jwt" => ("POST /v1/credentials/refuse".to_owned(), denial),
            "session" => delete(format!("tokens/{}", session.id())),
            _ => delete("issuers/corp".into()),
        };
        cases.push((revocation, session));
    }
    let mut requests = Vec::new();
    for (_, requester) in &cases {
        requests.push(held(destroy(requester, "cards").await));
    }
    // The last request must outlast its requester's logout, and all the other revocations.
    cases.last().unwrap().1.call("POST /v1/auth/logout").await.ok();
    for (((call, body), _), pending) in cases.into_iter().zip(requests) {
        let show = format!("GET {}", path(&pending));
        assert_eq!(root.call(&show).await.ok()["state"], "pending", "before {call}");
        root.send(&call, body).await.ok();
        let shown = root.call(&show).await.ok();
        assert_eq!(shown["state"], "cancelled", "{call}");
        let expected = json!({"approval": pending["id"], "requester": shown["requester"], "comment": shown["closed"]["comment"]});
        assert_eq!(newest_record(&root, "cancel_approval").await["details"], expected, "{call}");
    }
}
