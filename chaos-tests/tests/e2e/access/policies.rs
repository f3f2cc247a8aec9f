//! Tests Cedar policy conditions, and the API for validating and updating policies.

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::issuer::{Signer, sha256};
use serde_json::{Value, json};
use wire::{Bytes64, Minting};

use crate::e2e::support::callers::{
    CLUSTER, TestCaller, field_values, one_node, scope_path, statement, text,
};
use crate::e2e::support::keys::{HELLO, now_ms};

/// A cluster with one key, `k`, and one user, Ann, who has no role.
struct Fixture {
    cluster: DevCluster,
    root: TestCaller,
    signer: Signer,
    ann: TestCaller,
}

impl Fixture {
    async fn start() -> Self {
        let cluster = one_node(Minting::Within).await;
        let (root, signer) = (TestCaller::root(&cluster), Signer::es256("https://corp.test"));
        root.put_issuer("corp", &signer.issuer()).await.ok();
        root.namespace("default").await;
        let ann = root.with_bearer(&signer.jwt("ann"), "user:corp/ann");
        Self { cluster, root, signer, ann }
    }

    /// Replaces Ann's policy with one that permits only `action`, under `condition`.
    async fn permit(&self, action: &str, condition: &str) {
        let condition = format!("when {{ {condition} }}");
        let permit = statement("permit", &self.ann.principal, action, &condition);
        self.root.put_policy("default", "ann", &permit).await.ok();
    }
}

fn with_aad(aad: impl Into<Vec<u8>>) -> Value {
    json!({"plaintext": HELLO, "aad": Bytes64(aad.into())})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_see_the_key_the_call_and_the_caller() {
    let fixture = Fixture::start().await;
    labels(&fixture).await;
    associated_data(&fixture).await;
    request_context(&fixture).await;
    versions(&fixture).await;
    key_creation_rules(&fixture).await;
}

async fn labels(fixture @ Fixture { root, ann, .. }: &Fixture) {
    fixture.permit("encrypt", r#"resource.hasTag("team") && resource.getTag("team") == "a""#).await;
    let absent = ann.encrypt("default", "absent").await.assert_code("forbidden").normalized();
    for (team, expected_code) in [
        (json!("a"), "ok"),
        (json!("b"), "forbidden"),
        (json!("a"), "ok"),
        (Value::Null, "forbidden"),
    ] {
        root.send("PATCH /v1/keys/k", json!({"labels": {"team": team}})).await.ok();
        let response = ann.encrypt("default", "k").await;
        assert!(
            response.assert_code(expected_code).code() == "ok" || response.normalized() == absent,
            "{response:?}, {absent}"
        );
    }
}

async fn associated_data(Fixture { root, ann, .. }: &Fixture) {
    let (own, other) = (r#"{"tenant":"a"}"#, r#"{"tenant":"b"}"#);
    for condition in [
        r#"context has aad && context.aad like "*\"a\"*""#.to_owned(),
        r#"context.aad_pairs.contains("tenant=a")"#.to_owned(),
        format!(r#"context.aad_sha256 == "{}""#, sha256(own)),
    ] {
        let actions = ["encrypt", "decrypt", "reencrypt_from", "reencrypt_to"];
        let when = format!("when {{ {condition} }}");
        let permits = actions.map(|action| statement("permit", &ann.principal, action, &when));
        root.put_policy("default", "ann", &permits.concat()).await.ok();
        let encrypt = |body| ann.send("POST /v1/keys/k/encrypt", body);
        encrypt(with_aad(own)).await.ok();
        encrypt(with_aad(other)).await.assert_code("forbidden");
        let batch = [with_aad(own), with_aad(other), with_aad([0xff]), with_aad(""), with_aad(own)];
        let results = encrypt(json!({"batch": batch})).await.ok()["results"].take();
        let codes: Vec<_> =
            (0..5).map(|item| results[item]["problem"]["code"].as_str().unwrap_or("ok")).collect();
        assert_eq!(codes, ["ok", "forbidden", "forbidden", "forbidden", "ok"], "{condition}");
        assert!(results[4]["ciphertext"].is_string() && results[1]["ciphertext"].is_null());
        encrypt(json!({"batch": batch[1..4]})).await.assert_code("forbidden");

        let mut batch = Vec::new();
        for aad in [own, other] {
            let created = root.send("POST /v1/keys/k/encrypt", with_aad(aad)).await.ok();
            batch.push(json!({"ciphertext": created["ciphertext"], "aad": Bytes64(aad.into())}));
        }
        for (path, code) in [("keys/k/decrypt", "forbidden"), ("decrypt", "cryptographic_failure")]
        {
            let decrypted =
                ann.send(&format!("POST /v1/{path}"), json!({"batch": batch})).await.ok();
            assert_eq!(decrypted["results"][0]["plaintext"], HELLO);
            assert_eq!(decrypted["results"][1]["problem"]["code"], code, "{decrypted}");
        }
        // Ann may decrypt this ciphertext, but may not re-encrypt it with another tenant's AAD.
        batch[0]["to_aad"] = json!(Bytes64(other.into()));
        ann.send("POST /v1/keys/k/reencrypt", batch[0].take()).await.assert_code("forbidden");
    }
}

async fn request_context(fixture @ Fixture { cluster, root, signer, ann }: &Fixture) {
    let session = root
        .with_token_from(&ann.login(json!({"method": "jwt", "jwt": signer.jwt("ann")})).await.ok());
    let with_mfa =
        root.with_bearer(&signer.jwt_with("ann", &json!({"amr": ["mfa"]})), &ann.principal);
    let elsewhere =
        TestCaller::from_address(cluster, 9).await.with_bearer(&signer.jwt("ann"), &ann.principal);
    // No proxy is trusted, so this forged header must be ignored.
    let spoofing = ann.with_header("x-forwarded-for", "127.0.0.9");
    let callers = [ann, &session, &with_mfa, &elsewhere, &spoofing];
    for (condition, expected) in [
        (r#"context.source.isInRange(ip("127.0.0.8/30"))"#, "...+."),
        ("context.forwarded", "....."),
        ("context.mfa", "..+.."),
        (r#"context.method == "jwt""#, "+++++"),
        (r#"context.method == "token""#, "....."),
        (r#"context.now > datetime("2026-01-01")"#, "+++++"),
        (r#"context.now > datetime("2126-01-01")"#, "....."),
    ] {
        fixture.permit("encrypt", condition).await;
        for (caller, mark) in callers.iter().zip(expected.chars()) {
            let response = caller.encrypt("default", "k").await;
            let expected_code = if mark == '+' { "ok" } else { "forbidden" };
            assert_eq!(response.code(), expected_code, "{condition}, {expected}");
        }
    }

    // A policy with a time condition stops applying without any write that would invalidate caches.
    // Check that no cached authorization decision allows a request after that time.
    let end = wire::Time(now_ms() / 1000 * 1000 + 3000);
    fixture.permit("encrypt", &format!(r#"context.now < datetime("{end}")"#)).await;
    loop {
        let sent_at = now_ms();
        let response = ann.encrypt("default", "k").await;
        if response.code() != "ok" {
            response.assert_code("forbidden");
            assert!(now_ms() >= end.0, "the policy expired early");
            break;
        }
        assert!(sent_at < end.0 + 1000, "the policy outlived its expiry");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}

async fn versions(fixture @ Fixture { root, ann, .. }: &Fixture) {
    let sealed =
        async || json!({"ciphertext": root.encrypt("default", "k").await.ok()["ciphertext"]});
    fixture.permit("encrypt", "context.version >= 2").await;
    let old = sealed().await;
    ann.encrypt("default", "k").await.assert_code("forbidden");
    root.call("POST /v1/keys/k/rotate").await.ok();
    ann.encrypt("default", "k").await.ok();
    fixture.permit("decrypt", "context.version >= 2").await;
    ann.send("POST /v1/keys/k/decrypt", sealed().await).await.ok();
    ann.send("POST /v1/keys/k/decrypt", old.clone()).await.assert_code("forbidden");
    ann.send("POST /v1/decrypt", old).await.assert_code("cryptographic_failure");
}

async fn key_creation_rules(Fixture { root, signer, ann, .. }: &Fixture) {
    let bob = root.with_bearer(&signer.jwt("bob"), "user:corp/bob");
    root.put_policy("default", "bob", &statement("permit", &bob.principal, "export_keys", ""))
        .await
        .ok();
    let mut backups = Vec::new();
    for (name, export) in [("loose", "plaintext"), ("tight", "sealed")] {
        root.key("default", json!({"name": name, "export": export})).await;
        backups.push(bob.call(&format!("POST /v1/keys/{name}/backup")).await.ok());
    }
    root.send("POST /v1/namespaces", json!({"name": "strict"})).await.ok();
    root.bind("strict", &ann.principal, "officer").await.ok();
    let rule = r#"forbid(principal, action == Action::"create_key", resource)
        unless { context.algorithm like "aes-256-*" && context.purpose == "encrypt_decrypt" && context.export != "plaintext" };"#;
    root.put_policy("strict", "kinds", rule).await.ok();
    for (mut key, expected_code) in [
        (json!({"algorithm": "aes-128-gcm"}), "forbidden"),
        (json!({"purpose": "derive"}), "forbidden"),
        (json!({"export": "plaintext"}), "forbidden"),
        (json!({}), "ok"),
    ] {
        key["name"] = "new".into();
        ann.send("POST /v1/namespaces/strict/keys", key).await.assert_code(expected_code);
    }
    for (backup, is_forbidden) in backups.into_iter().zip([true, false]) {
        let response = ann.send("POST /v1/namespaces/strict/keys/restore", backup).await;
        assert_eq!(response.code() == "forbidden", is_forbidden, "{response:?}");
    }
    ann.call("GET /v1/namespaces/strict/keys/loose").await.assert_code("not_found");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_key_of_a_call_needs_its_own_right() {
    let fixture = Fixture::start().await;
    let Fixture { root, ann, .. } = &fixture;
    let on = async |key: &str, action: &str| {
        let permit = statement("permit", &ann.principal, action, "");
        root.put_policy(&format!("default/keys/{key}"), "ann", &permit).await.ok();
    };
    root.key("default", json!({"name": "to"})).await;
    let sealed = root.encrypt("default", "k").await.ok()["ciphertext"].take();
    for (from, to, expected_code) in [
        ("reencrypt_from", "reencrypt_to", "ok"),
        ("reencrypt_from", "encrypt", "forbidden"),
        ("decrypt", "reencrypt_to", "forbidden"),
        ("reencrypt_to", "reencrypt_from", "forbidden"),
    ] {
        on("k", from).await;
        on("to", to).await;
        ann.send("POST /v1/keys/k/reencrypt", json!({"ciphertext": sealed, "to_key": "to"}))
            .await
            .assert_code(expected_code);
        let decrypted = ann.send("POST /v1/keys/k/decrypt", json!({"ciphertext": sealed})).await;
        decrypted.assert_code(if from == "decrypt" { "ok" } else { "forbidden" });
    }
    on("k", "reencrypt_from").await;
    // A caller who may not use a key gets the same error for a valid ciphertext of that key as for
    // invalid input.
    let any = |ciphertext: &Value| ann.send("POST /v1/decrypt", json!({"ciphertext": ciphertext}));
    assert_eq!(
        any(&sealed).await.assert_code("cryptographic_failure").normalized(),
        any(&HELLO.into()).await.normalized()
    );
    let to =
        |key| ann.send("POST /v1/keys/k/reencrypt", json!({"ciphertext": sealed, "to_key": key}));
    assert_eq!(to("to").await.assert_code("forbidden").normalized(), to("no").await.normalized());

    root.key("default", json!({"name": "w", "algorithm": "aes-256-kwp"})).await;
    on("w", "wrap").await;
    let exports =
        [("k/export", json!({})), ("k/backup", json!({})), ("w/wrap", json!({"key": "k"}))];
    for (action, expected_code) in [("use_keys", "forbidden"), ("export_keys", "ok")] {
        on("k", action).await;
        for (path, body) in &exports {
            ann.send(&format!("POST /v1/keys/{path}"), body.clone())
                .await
                .assert_code(expected_code);
            root.send(&format!("POST /v1/keys/{path}"), body.clone())
                .await
                .assert_code("forbidden");
        }
    }
    // Wrapping also needs the `wrap` permission on the wrapping key.
    on("w", "export_keys").await;
    ann.send("POST /v1/keys/w/wrap", json!({"key": "k"})).await.assert_code("forbidden");
    policy_only(&fixture).await;
}

async fn policy_only(fixture @ Fixture { root, ann, .. }: &Fixture) {
    root.key("default", json!({"name": "own"})).await;
    fixture.permit("encrypt", "true").await;
    ann.encrypt("default", "own").await.ok();
    let only = |value: bool| json!({"policy_only": value});
    assert_eq!(root.send("PATCH /v1/keys/own", only(true)).await.ok()["policy_only"], true);
    for caller in [root, ann] {
        caller.encrypt("default", "own").await.assert_code("forbidden");
    }
    root.call("POST /v1/keys/own/rotate").await.assert_code("forbidden");
    root.send("PATCH /v1/keys/own", only(false)).await.assert_code("forbidden");
    root.call("GET /v1/keys/own").await.ok();
    root.call("POST /v1/keys/own/disable?dry_run=true").await.ok();

    let both = ["encrypt", "update_key"].map(|it| statement("permit", &ann.principal, it, ""));
    root.put_policy("default/keys/own", "ann", &both.concat()).await.ok();
    ann.encrypt("default", "own").await.ok();
    // Only its own policies can grant the use of a `policy_only` key, but a cluster-wide `forbid`
    // policy must still deny it.
    root.put_policy(CLUSTER, "stop", &statement("forbid", &ann.principal, "use_keys", ""))
        .await
        .ok();
    ann.encrypt("default", "own").await.assert_code("forbidden");
    ann.send("PATCH /v1/keys/own", only(false)).await.ok();
    root.encrypt("default", "own").await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_policy_is_checked_when_it_is_put_and_fails_closed() {
    let fixture = Fixture::start().await;
    let Fixture { root, ann, .. } = &fixture;
    let head = r#"forbid(principal, action == Action::"encrypt", resource)"#;
    for (text, fault) in [
        (format!("{head} when {{ context.colour == 1 }};"), "context.colour"),
        (
            format!("// Größe\n{head} when {{ resource.algorithm == 3 }};"),
            "resource.algorithm == 3",
        ),
        (format!(r#"{head} when {{ resource.getTag("a") == "b" }};"#), r#"resource.getTag("a")"#),
        (format!("{head}; {};", head.replace("encrypt", "encrpt")), r#"Action::"encrpt""#),
        (format!("{head} whenever {{ true }};"), "whenever"),
        (
            format!("{};", head.replace("principal", "principal == ?principal")),
            "forbid(principal == ?principal",
        ),
    ] {
        let rejected = root.put_policy("default", "bad", &text).await;
        let begins = text.find(fault).unwrap() as u64;
        let span = begins..=begins + fault.len() as u64;
        let errors = rejected.assert_code("invalid_policy").body["errors"].as_array().unwrap();
        let points = |error: &Value| span.contains(&error["offset"].as_u64().unwrap());
        assert!(errors.iter().any(points), "{text}, {span:?}: {errors:?}");
        assert!(field_values(&rejected.body["errors"], "message").iter().all(|it| !it.is_empty()));
    }
    let long = root.put_policy("default", "bad", &format!("{head};{}", " ".repeat(3500))).await;
    assert!(long.response.status == 422 && long.body.to_string().contains("3500"), "{long:?}");
    root.call("GET /v1/policies/bad").await.assert_code("not_found");

    // A policy that fails to evaluate must deny, whether it is a `permit` or a `forbid`. Plain
    // Cedar would skip it.
    let overflows = "context.version + 9223372036854775807 > 0";
    fixture.permit("encrypt", overflows).await;
    ann.encrypt("default", "k").await.assert_code("forbidden");
    root.encrypt("default", "k").await.ok();
    root.put_policy("default", "errs", &format!("{head} when {{ {overflows} }};")).await.ok();
    let denied = root.encrypt("default", "k").await;
    assert_eq!(root.audit_record(denied.assert_code("forbidden")).await.policies, ["errs"]);

    for scope in ["default", "default/keys/k", CLUSTER] {
        revisions(root, scope, &statement("forbid", &ann.principal, "sign", "")).await;
    }
}

async fn revisions(root: &TestCaller, scope: &str, rule: &str) {
    let path = format!("{}/policies/rule", scope_path(scope));
    let once = root.with_header("idempotency-key", &format!("once-{scope}"));
    let created = once.put_policy(scope, "rule", rule).await;
    assert_eq!(created.response.status, 201, "{created:?}");
    let again = once.put_policy(scope, "rule", rule).await;
    assert_eq!((again.header("idempotent-replayed"), &again.body), ("true", &created.body));
    let other = rule.replace("sign", "verify");
    once.put_policy(scope, "rule", &other).await.assert_code("idempotency_key_reused");

    let first = created.header("etag");
    assert_eq!(root.call(&format!("GET {path}")).await.header("etag"), first);
    let replaced = root.with_header("if-match", first).put_policy(scope, "rule", &other).await;
    assert_eq!(replaced.response.status, 200, "{replaced:?}");
    root.with_header("if-match", first)
        .put_policy(scope, "rule", rule)
        .await
        .assert_code("revision_mismatch");
    root.with_header("if-match", first)
        .call(&format!("DELETE {path}"))
        .await
        .assert_code("revision_mismatch");
    root.send(&format!("PUT {path}?dry_run=true"), json!({"text": rule})).await.ok();
    assert_eq!(text(&root.call(&format!("GET {path}")).await.ok()["text"]), other);
    root.with_header("if-match", replaced.header("etag"))
        .call(&format!("DELETE {path}"))
        .await
        .ok();
    // The `ETag` of a deleted policy must not match a new policy with the same name.
    root.put_policy(scope, "rule", rule).await.ok();
    root.with_header("if-match", first)
        .put_policy(scope, "rule", &other)
        .await
        .assert_code("revision_mismatch");
}
