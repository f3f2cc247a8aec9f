//! What dual control covers, what never waits, and how the operators get back in.

use serde_json::{Value, json};

use super::{Team, approve, destroy, execute, held, path, signed_token};
use crate::e2e::operations::restore::side_effects::{new_recipient, restore};
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{CLUSTER, TestCaller, statement, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_way_to_destroy_export_or_widen_access_waits_and_no_revocation_does() {
    let team = Team::start(1).await;
    let Team { ann, bob, .. } = &team;
    let permit = statement("permit", &ann.principal, "export_keys", "");
    bob.put_policy(CLUSTER, "export", &permit).await.ok();
    for name in ["k", "whole", "old", "closed"] {
        ann.key("default", json!({"name": name, "export": "plaintext"})).await;
    }
    ann.key("default", json!({"name": "kek", "algorithm": "aes-256-kwp"})).await;
    ann.call("POST /v1/keys/old/rotate").await.ok();
    let machine = ann.machine("default", "robot").await;
    let token = ann.token("default", &["user"]).await;
    let renewed = ann.send("POST /v1/tokens", json!({"name": "r", "ttl": "1h"})).await.ok();
    team.enable_dual_control();

    for (call, body) in [
        ("POST /v1/keys/whole/schedule-destruction", Value::Null),
        ("POST /v1/keys/old/versions/1/schedule-destruction", Value::Null),
        ("POST /v1/keys", json!({"name": "dated", "expires_at": "2099-01-01T00:00:00Z"})),
        ("POST /v1/keys/k/export", Value::Null),
        ("POST /v1/keys/k/backup", Value::Null),
        ("POST /v1/keys/kek/wrap", json!({"key": "k"})),
        ("PATCH /v1/keys/closed", json!({"policy_only": true})),
        ("POST /v1/tokens", json!({"name": "t", "roles": ["user"]})),
        (&format!("POST /v1/tokens/{}/renew", text(&renewed["id"])), Value::Null),
        ("POST /v1/bindings", json!({"subject": machine, "role": "user"})),
        ("POST /v1/machines/robot/secrets", Value::Null),
        ("POST /v1/client-certificates", json!({"name": "db", "roles": ["user"]})),
        ("POST /v1/access-keys", json!({"name": "app", "roles": ["user"]})),
        ("POST /v1/keys/k/grants", json!({"grantee": machine, "operations": ["encrypt"]})),
        ("PUT /v1/policies/p", json!({"text": statement("permit", &machine, "encrypt", "")})),
        ("DELETE /v1/policies/p", Value::Null),
        (
            "PUT /v1/issuers/corp",
            json!(chaos_tests::issuer::Signer::es256("https://corp.test").issuer()),
        ),
        (
            "POST /v1/audit/sinks",
            json!({"id": "copy", "kind": "file", "options": {"path": "copy"}}),
        ),
        ("PATCH /v1/audit/sinks/copy", json!({"filter": {"outcome": "denied"}})),
        ("DELETE /v1/audit/sinks/copy", Value::Null),
        ("PUT /v1/approval-rules/more", json!({"operations": ["import_key"], "approvals": 1})),
    ] {
        let executed = team.approved(call, body).await;
        assert_eq!(executed.code(), "ok", "{call}: {}", executed.detail());
        assert!(ann.audit_record(&executed).await.details.contains_key("approval"), "{call}");
    }
    // A request that cannot succeed is not put before approvers.
    destroy(ann, "absent").await.assert_code("not_found");
    // The last rule covers linking, but the node has no signing token and no linked key.
    let link = json!({"link": {"token": "release", "object": "a"}});
    ann.send("POST /v1/keys/new/link", link.clone()).await.assert_code("invalid_argument");
    ann.send("POST /v1/keys/k/link-version", link).await.assert_code("unsupported_for_key");

    for (call, body) in [
        ("POST /v1/keys/k/encrypt", json!({"plaintext": "aGk="})),
        ("POST /v1/keys/k/rotate", Value::Null),
        ("POST /v1/keys/k/suspend", Value::Null),
        ("POST /v1/keys/k/disable", Value::Null),
        ("POST /v1/keys/k/compromise", json!({"reason": "leaked"})),
        ("POST /v1/keys/whole/cancel-destruction", Value::Null),
        (&format!("DELETE /v1/tokens/{}", token.id()), Value::Null),
        ("POST /v1/principals/revoke", json!({"principal": machine})),
        ("DELETE /v1/machines/robot", Value::Null),
        ("DELETE /v1/issuers/corp", Value::Null),
        ("POST /v1/namespaces/default/freeze", Value::Null),
    ] {
        ann.send(call, body).await.assert_code("ok");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_are_not_stored_and_an_exempt_program_needs_no_approval() {
    let team = Team::start(1).await;
    let Team { ann, bob, cluster, .. } = &team;
    let program = ann.token("default", &[]).await;
    bob.put_policy(
        "default",
        "export",
        &statement("permit", &program.principal, "export_keys", ""),
    )
    .await
    .ok();
    for name in ["own", "other"] {
        ann.key("default", json!({"name": name, "export": "plaintext"})).await;
    }
    let notify = json!({"kind": "file", "options": {"path": "requests"}, "filter": {"action": "request_approval"}});
    ann.send("POST /v1/audit/sinks", notify).await.ok();
    run_cli(
        cluster,
        &format!(
            "approval-rule put all --cluster --dual-control --exempt {}=own",
            program.principal
        ),
        0,
    );
    program.call("POST /v1/keys/own/export").await.ok();
    let export = held(program.call("POST /v1/keys/other/export").await);
    let mut search = std::process::Command::new("grep");
    search
        .args(["--recursive", "--devices=skip", "--include=requests", text(&export["id"])])
        .arg(cluster.folder());
    let search = std::sync::Mutex::new(search);
    eventually("the sink has the request", async || {
        search.lock().unwrap().output().unwrap().status.success()
    })
    .await;

    let secret = "a secret that only the request has";
    let sink = |secret: &str| json!({"kind": "webhook", "options": {"url": "http://127.0.0.1:9/", "secret": secret}, "filter": {"action": "none"}});
    let pending = held(ann.send("POST /v1/audit/sinks", sink(secret)).await);
    let denied = run_cli(cluster, &format!("approval execute {}", text(&pending["id"])), 2);
    assert!(!denied.contains("executed"), "{denied}");
    let shown = run_cli(cluster, &format!("approval approve {} --yes", text(&pending["id"])), 0);
    assert!(
        shown.contains("http://127.0.0.1:9/")
            && shown.contains("(secret)")
            && !shown.contains(secret),
        "{shown}"
    );
    let mut search = std::process::Command::new("grep");
    assert_eq!(
        search
            .args(["--recursive", "--devices=skip", secret])
            .arg(cluster.folder())
            .status()
            .unwrap()
            .code(),
        Some(1)
    );
    let call = format!("POST {}/execute", path(&pending));
    execute(ann, &pending).await.assert_code("invalid_argument");
    ann.send(&call, json!({"options": {"secret": "another"}}))
        .await
        .assert_code("invalid_argument");
    ann.send(&call, json!({"options": {"secret": secret}})).await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_admin_authorizes_a_secret_for_a_machine_with_more_rights() {
    let team = Team::start(1).await;
    let first = team.ann.token("default", &["admin"]).await;
    let second = team.bob.token("default", &["admin"]).await;
    team.ann.namespace("default").await;
    let machine = first.machine("default", "robot").await;
    second.bind("default", &machine, "user").await.ok();
    let pending = held(first.secret("default", "robot").await);
    approve(&team.cyd.token("default", &["officer"]).await, &pending)
        .await
        .assert_code("forbidden");
    approve(&second, &pending).await.ok();
    // The approval was for the machine's permissions at that time.
    second.bind("default", &machine, "auditor").await.ok();
    execute(&first, &pending).await.assert_code("wrong_state");
    let pending = held(first.secret("default", "robot").await);
    approve(&second, &pending).await.ok();
    let secret = first.secret("default", "robot").await.ok();
    let login = json!({"method": "machine", "machine": "robot", "secret": secret["secret"]});
    first.with_token_from(&first.login(login).await.ok()).encrypt("default", "k").await.ok();
    first.secret("default", "robot").await.assert_code("approval_required");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restore_rules_stay_requests_are_gone_and_the_operators_regain_access() {
    let mut team = Team::start(1).await;
    team.ann.namespace("default").await;
    team.enable_dual_control();
    let before = held(destroy(&team.ann, "k").await);
    approve(&team.bob, &before).await.ok();
    let cluster = &mut team.cluster;
    run_cli(cluster, &format!("backup --recipient {} --out backup", new_recipient(cluster)), 0);
    assert!(restore(cluster, "").await.contains("recover-access --administrator"));

    let root = TestCaller::root(cluster);
    let ann = signed_token(cluster, " --administrator ann");
    root.call(&format!("GET {}", path(&before))).await.assert_code("not_found");
    let token = held(root.mint("default", &["user"]).await);
    approve(&ann, &token).await.ok();
    execute(&root, &token).await.ok();
    ann.call("DELETE /v1/cluster/approval-rules/dual-control")
        .await
        .assert_code("approval_required");
    signed_token(cluster, "")
        .call("DELETE /v1/cluster/approval-rules/dual-control")
        .await
        .assert_code("ok");
    destroy(&ann, "k").await.ok();
}
