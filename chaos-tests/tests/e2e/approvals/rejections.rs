//! Ways in which one person might try to act alone.

use std::time::Duration;

use chaos_tests::issuer::Signer;
use serde_json::json;

use super::{Team, approve, destroy, execute, held, path, signed_token};
use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::{CLUSTER, TestCaller};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_gets_around_a_rule() {
    let team = Team::start(1).await;
    let Team { ann, bob, cyd, cluster } = &team;
    let root = TestCaller::root(cluster);
    // Ann prepares other credentials before there is a rule, and revokes the link between them.
    let middle = ann.token(CLUSTER, &["admin", "officer", "user", "auditor", "operator"]).await;
    let grandchild = middle.token("default", &["officer"]).await;
    ann.call(&format!("DELETE /v1/tokens/{}", middle.id())).await.assert_code("ok");
    let own_token = ann.token("default", &["officer"]).await;
    let machine = bob.machine("default", "robot").await;
    bob.bind("default", &machine, "officer").await.ok();
    let secret = ann.secret("default", "robot").await.ok();
    let login = json!({"method": "machine", "machine": "robot", "secret": secret["secret"]});
    let bobs_machine = ann.with_token_from(&ann.login(login).await.ok());
    let bobs_token = bob.token("default", &["officer"]).await;
    let bobs_user = bob.token("default", &["user"]).await;
    let delegate = root.token("default", &["officer"]).await;
    let other_delegate = root.token("default", &["officer"]).await;
    let second_token_of_ann = signed_token(cluster, " --administrator ann");
    for name in
        ["own", "hash", "target", "revoked", "two", "late", "rejected", "other", "delegated"]
    {
        ann.key("default", json!({"name": name})).await;
    }
    let brief = json!({"operations": ["rotate_key"], "approvals": 1, "expires_after": "1s"});
    ann.send("PUT /v1/approval-rules/brief", brief).await.ok();
    team.enable_dual_control();

    let own = held(destroy(ann, "own").await);
    assert_eq!(held(destroy(ann, "own").await)["id"], own["id"]);
    let mut wrong_hash = held(destroy(ann, "hash").await);
    wrong_hash["hash"] = own["hash"].clone();
    let target = held(destroy(ann, "target").await);
    ann.send("PATCH /v1/keys/target", json!({"description": "now it matters"})).await.ok();
    let revoked = held(destroy(ann, "revoked").await);
    approve(&bobs_token, &revoked).await.ok();
    ann.call(&format!("DELETE /v1/tokens/{}", bobs_token.id())).await.assert_code("ok");
    let rejected = held(destroy(ann, "rejected").await);
    cyd.send(&format!("POST {}/reject", path(&rejected)), json!({"hash": rejected["hash"]}))
        .await
        .ok();
    let other = held(destroy(ann, "other").await);
    approve(bob, &other).await.ok();
    let delegated = held(destroy(&delegate, "delegated").await);
    let late = held(ann.call("POST /v1/keys/late/rotate").await);
    tokio::time::sleep(Duration::from_secs(1)).await;
    eventually("the request expires", async || {
        ann.call(&format!("GET {}", path(&late))).await.ok()["state"] == "expired"
    })
    .await;
    let rule = |approvals: u32| json!({"operations": ["rotate_key"], "approvals": approvals});
    let sooner = json!({"after": "25h"});

    for (what, response, code) in [
        ("approving your own request", approve(ann, &own).await, "self_approval"),
        ("through your token", approve(&own_token, &own).await, "self_approval"),
        ("through your token's token", approve(&grandchild, &own).await, "self_approval"),
        (
            "through a machine for which you made a secret",
            approve(&bobs_machine, &own).await,
            "self_approval",
        ),
        (
            "through a second token in your name",
            approve(&second_token_of_ann, &own).await,
            "self_approval",
        ),
        (
            "through another token of the bootstrap token",
            approve(&other_delegate, &delegated).await,
            "self_approval",
        ),
        ("approving without a role for it", approve(&bobs_user, &own).await, "not_found"),
        ("executing without an approval", execute(ann, &own).await, "approval_required"),
        (
            "approving with another request's hash",
            approve(bob, &wrong_hash).await,
            "invalid_argument",
        ),
        ("approving after the target changed", approve(bob, &target).await, "wrong_state"),
        ("approving after being revoked", approve(&bobs_token, &own).await, "unauthenticated"),
        (
            "executing after the approver was revoked",
            execute(ann, &revoked).await,
            "approval_required",
        ),
        ("approving after expiry", approve(bob, &late).await, "approval_expired"),
        ("approving after a rejection", approve(bob, &rejected).await, "wrong_state"),
        ("executing another person's request", execute(bob, &other).await, "forbidden"),
        ("repeating another person's request", destroy(cyd, "other").await, "approval_required"),
        (
            "changing an approved request",
            ann.send("POST /v1/keys/other/schedule-destruction", sooner).await,
            "approval_required",
        ),
        (
            "a rule with zero approvals",
            ann.send("PUT /v1/cluster/approval-rules/none", rule(0)).await,
            "invalid_argument",
        ),
        (
            "loosening the rule first",
            ann.send("PUT /v1/cluster/approval-rules/dual-control", rule(1)).await,
            "approval_required",
        ),
        (
            "deleting the rule first",
            ann.call("DELETE /v1/cluster/approval-rules/dual-control").await,
            "approval_required",
        ),
    ] {
        assert_eq!(response.code(), code, "{what}: {}", response.detail());
    }
    ann.send("PATCH /v1/keys/other", json!({"description": "changed after the approval"}))
        .await
        .ok();
    execute(ann, &other).await.assert_code("wrong_state");
    let keys = ann.call("GET /v1/keys").await.ok();
    assert!(
        keys["keys"]
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["state"] == "enabled" && it["latest_version"] == 1),
        "{keys}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_counts_each_person_once_under_the_current_rule() {
    let team = Team::start(1).await;
    let Team { ann, bob, .. } = &team;
    let signer = Signer::es256("https://corp.test");
    ann.put_issuer("corp", &signer.issuer()).await.ok();
    let [dan, eve] =
        ["dan", "eve"].map(|name| ann.with_bearer(&signer.jwt(name), &format!("user:corp/{name}")));
    for user in [&dan, &eve] {
        ann.bind("default", &user.principal, "officer").await.ok();
    }
    let bobs_token = bob.token("default", &["officer"]).await;
    ann.key("default", json!({"name": "k"})).await;
    let rule = |approvals: u32| json!({"operations": ["schedule_key_destruction"], "approvals": approvals, "from": {"role": "officer"}});
    ann.send("PUT /v1/approval-rules/destroy", rule(1)).await.ok();

    let pending = held(destroy(ann, "k").await);
    assert_eq!(approve(bob, &pending).await.ok()["state"], "approved");
    team.approved("PUT /v1/approval-rules/destroy", rule(2)).await.ok();
    assert_eq!(held(execute(ann, &pending).await)["needed"], 2);
    approve(&bobs_token, &pending).await.assert_code("wrong_state");
    assert_eq!(approve(&dan, &pending).await.ok()["state"], "approved");
    ann.send("POST /v1/principals/revoke", json!({"principal": dan.principal}))
        .await
        .assert_code("ok");
    assert_eq!(held(execute(ann, &pending).await)["have"], 1);
    approve(&eve, &pending).await.ok();
    let executed = execute(ann, &pending).await;
    assert_eq!(executed.ok()["state"], "destruction_scheduled");
    assert_eq!(
        ann.audit_record(&executed).await.details["approvers"],
        format!("{},{}", bob.principal, eve.principal)
    );
    execute(ann, &pending).await.assert_code("already_done");
}
