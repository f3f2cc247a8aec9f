//! Tests what HTTP adds to policies: the caller's address, statuses, headers and JSON fields. The
//! access service's own tests cover conditions, validation and how policies combine.

use chaos_tests::dev_cluster::DevCluster;
use serde_json::json;
use wire::{Bytes64, Minting};

use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node, scope_path, statement, text};
use crate::e2e::support::keys::HELLO;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policies_are_managed_and_enforced_over_http() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    root.namespace("default").await;
    let token = root.mint("default", &[]).await.ok();
    let caller = root.with_token_from(&token);
    the_source_is_the_address_of_the_connection(&cluster, text(&token["token"])).await;
    each_item_of_a_batch_gets_its_own_denial(&root, &caller).await;
    denials_do_not_reveal_what_exists(&root, &caller).await;
    invalid_policies_are_rejected(&root).await;
    for scope in ["default", "default/keys/k", CLUSTER] {
        revisions_are_etags(&root, scope, &statement("forbid", &caller.principal, "sign", ""))
            .await;
    }
    let patched = root.send("PATCH /v1/keys/k", json!({"policy_only": true})).await.ok();
    assert_eq!(patched["policy_only"], true);
    root.encrypt("default", "k").await.assert_code("forbidden");
}

/// Replaces the caller's policy with one that permits only `action`, under `condition`.
async fn permit(root: &TestCaller, caller: &TestCaller, action: &str, condition: &str) {
    let text = statement("permit", &caller.principal, action, &format!("when {{ {condition} }}"));
    root.put_policy("default", "only", &text).await.ok();
}

async fn the_source_is_the_address_of_the_connection(cluster: &DevCluster, token: &str) {
    let root = TestCaller::root(cluster);
    let local = root.with_token(token);
    let remote = TestCaller::from_address(cluster, 9).await.with_token(token);
    // No proxy is trusted, so this header must be ignored.
    let with_header = local.with_header("x-forwarded-for", "127.0.0.9");
    for (condition, expected) in [
        (r#"context.source.isInRange(ip("127.0.0.8/30"))"#, ["forbidden", "ok", "forbidden"]),
        ("context.forwarded", ["forbidden"; 3]),
    ] {
        permit(&root, &local, "encrypt", condition).await;
        for (caller, code) in [&local, &remote, &with_header].into_iter().zip(expected) {
            assert_eq!(caller.encrypt("default", "k").await.code(), code, "{condition}");
        }
    }
}

async fn each_item_of_a_batch_gets_its_own_denial(root: &TestCaller, caller: &TestCaller) {
    permit(root, caller, "encrypt", r#"context has aad && context.aad == "own""#).await;
    let [own, other] =
        ["own", "other"].map(|aad| json!({"plaintext": HELLO, "aad": Bytes64(aad.into())}));
    let encrypt = |body| caller.send("POST /v1/keys/k/encrypt", body);
    let results = encrypt(json!({"batch": [own, other]})).await.ok()["results"].take();
    assert!(results[0]["ciphertext"].is_string() && results[0]["problem"].is_null(), "{results}");
    assert!(results[1]["ciphertext"].is_null(), "{results}");
    assert_eq!(results[1]["problem"]["code"], "forbidden");
    encrypt(json!({"batch": [other, other]})).await.assert_code("forbidden");
    encrypt(other).await.assert_code("forbidden");
}

async fn denials_do_not_reveal_what_exists(root: &TestCaller, caller: &TestCaller) {
    root.key("default", json!({"name": "to"})).await;
    let sealed = root.encrypt("default", "k").await.ok()["ciphertext"].take();
    let on_key = statement("permit", &caller.principal, "reencrypt_from", "");
    root.put_policy("default/keys/k", "source", &on_key).await.ok();
    let reencrypt = |key| {
        caller.send("POST /v1/keys/k/reencrypt", json!({"ciphertext": sealed, "to_key": key}))
    };
    let decrypt = |ciphertext| caller.send("POST /v1/decrypt", json!({"ciphertext": ciphertext}));
    for (existing, absent, code) in [
        (caller.encrypt("default", "k"), caller.encrypt("default", "absent"), "forbidden"),
        (reencrypt("to"), reencrypt("no"), "forbidden"),
        (decrypt(text(&sealed)), decrypt(HELLO), "cryptographic_failure"),
    ] {
        assert_eq!(existing.await.assert_code(code).normalized(), absent.await.normalized());
    }
}

async fn invalid_policies_are_rejected(root: &TestCaller) {
    let head = r#"forbid(principal, action == Action::"encrypt", resource)"#;
    let rejected = root.put_policy("default", "bad", &format!("{head} whenever {{ true }};")).await;
    let error = &rejected.assert_code("invalid_policy").body["errors"][0];
    let offset = usize::try_from(error["offset"].as_u64().unwrap()).unwrap();
    assert!((head.len() + 1..=head.len() + " whenever".len()).contains(&offset), "{error}");
    assert!(!text(&error["message"]).is_empty());
    let long = root.put_policy("default", "bad", &format!("{head};{}", " ".repeat(3500))).await;
    assert!(long.response.status == 422 && long.body.to_string().contains("3500"), "{long:?}");
    root.call("GET /v1/policies/bad").await.assert_code("not_found");
}

async fn revisions_are_etags(root: &TestCaller, scope: &str, rule: &str) {
    let path = format!("{}/policies/rule", scope_path(scope));
    let once = root.with_header("idempotency-key", &format!("once-{scope}"));
    let created = once.put_policy(scope, "rule", rule).await;
    assert_eq!(created.response.status, 201, "{created:?}");
    let again = once.put_policy(scope, "rule", rule).await;
    assert_eq!((again.header("idempotent-replayed"), &again.body), ("true", &created.body));
    let other = rule.replace("sign", "verify");
    once.put_policy(scope, "rule", &other).await.assert_code("idempotency_key_reused");

    assert_eq!(root.call(&format!("GET {path}")).await.header("etag"), created.header("etag"));
    let if_first = root.with_header("if-match", created.header("etag"));
    let replaced = if_first.put_policy(scope, "rule", &other).await;
    assert_eq!(replaced.response.status, 200, "{replaced:?}");
    if_first.put_policy(scope, "rule", rule).await.assert_code("revision_mismatch");
    let delete = format!("DELETE {path}");
    if_first.call(&delete).await.assert_code("revision_mismatch");
    root.with_header("if-match", replaced.header("etag")).call(&delete).await.ok();
}
