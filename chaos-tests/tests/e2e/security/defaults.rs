//! Tests that default settings give no wrong result, return no access and leak no secret.

use std::fs;
use std::io::Read;

use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::issuer::Signer;
use crypto::backup::{DecryptingReader, Identities};
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::approvals::{Team, approve, held};
use crate::e2e::audit::receivers::{Receivers, leaves};
use crate::e2e::operations::released::await_newest_format;
use crate::e2e::operations::restore::side_effects::{new_recipient, restore};
use crate::e2e::operations::suspended::write_tombstones;
use crate::e2e::support::audit::{
    encrypt_times, eventually, run_cli, small_segments, start_with_encrypts,
};
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node, statement, text};

const BLOCK: &str = "AAAAAAAAAAAAAAAAAAAAAA==";

fn with(body: &Value, field: &str, value: impl Into<Value>) -> Value {
    let mut body = body.clone();
    body[field] = value.into();
    body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotated_key_needs_a_version_wherever_a_wrong_one_would_succeed() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let post = async |key: &str, operation: &str, body: Value| {
        root.send(&format!("POST /v1/keys/{key}/{operation}"), body).await
    };
    for (name, algorithm) in [("x", "x25519"), ("kem", "ml-kem-768"), ("raw", "aes-256-raw")] {
        root.key("default", json!({"name": name, "algorithm": algorithm})).await;
    }
    root.key("default", json!({"name": "base", "purpose": "derive"})).await;
    let peer = "CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    let encapsulated = post("kem", "encapsulate", json!({})).await.ok();
    let mut calls = vec![
        ("x", "agree", json!({"public_key": peer})),
        ("kem", "decapsulate", json!({"ciphertext": encapsulated["ciphertext"]})),
        ("base", "derive", json!({"context": "", "bits": 256})),
    ];
    for mode in ["ctr", "cbc", "gcm", "kw", "kwp"] {
        let made = post("raw", "raw-encrypt", json!({"plaintext": BLOCK, "mode": mode})).await.ok();
        let body = json!({"ciphertext": made["ciphertext"], "iv": made["iv"], "mode": mode});
        calls.push(("raw", "raw-decrypt", body));
    }
    let mut results = Vec::new();
    for (key, operation, body) in &calls {
        results.push(post(key, operation, body.clone()).await.ok());
    }
    for key in ["x", "kem", "raw", "base"] {
        post(key, "rotate", json!({})).await.ok();
    }
    for ((key, operation, body), before) in calls.iter().zip(results) {
        let unversioned = post(key, operation, body.clone()).await;
        let primary = post(key, operation, with(body, "version", "primary")).await;
        if matches!(body["mode"].as_str(), Some("gcm" | "kw" | "kwp")) {
            assert_eq!(unversioned.ok(), before);
            primary.assert_code("cryptographic_failure");
        } else {
            unversioned.assert_code("invalid_argument");
            assert!(body["mode"] == "cbc" || primary.ok()["version"] == 2);
        }
        assert_eq!(post(key, operation, with(body, "version", 1)).await.ok(), before);
        post(key, operation, with(body, "version", 0)).await.assert_code("malformed");
    }
    assert!(run_cli(&cluster, "derive -k base --context a", 2).contains("`version` is required"));
    run_cli(&cluster, "derive -k base --context a --version primary", 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jwt_without_its_groups_claim_meets_every_forbid_also_in_sessions_and_grants() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.namespace("shop").await;
    let signer = Signer::es256("https://corp.test");
    root.send(
        "PUT /v1/issuers/corp",
        with(&json!(signer.issuer()), "groups", json!({"claim": "groups"})),
    )
    .await
    .ok();
    root.bind("shop", "user:corp/ann", "user").await.ok();
    let mut callers = Vec::new();
    for claims in [json!({"groups": []}), json!({})] {
        let jwt = signer.jwt_with("ann", &claims);
        let ann = root.with_bearer(&jwt, "user:corp/ann");
        let session = root.login(json!({"method": "jwt", "jwt": jwt})).await.ok();
        assert!(session["groups"].as_array().is_none_or(Vec::is_empty), "{session}");
        let grantee = root.token("shop", &[]).await;
        let grant = json!({"grantee": grantee.principal, "operations": ["encrypt"]});
        ann.send("POST /v1/namespaces/shop/keys/k/grants", grant).await.ok();
        callers.push([ann, root.with_bearer(text(&session["token"]), "user:corp/ann"), grantee]);
    }
    for (forbid, code_without_claim) in [
        (r#"principal in Group::"corp/interns", action, resource)"#, "forbidden"),
        (
            r#"principal, action, resource) when { principal in Group::"corp/interns" }"#,
            "forbidden",
        ),
        (r#"principal in Group::"corp/interns", action, resource) when { context.mfa }"#, "ok"),
        (r#"principal in Group::"other/interns", action, resource)"#, "ok"),
    ] {
        root.put_policy("shop", "interns", &format!("forbid({forbid};")).await.ok();
        for (callers, code) in callers.iter().zip(["ok", code_without_claim]) {
            for caller in callers {
                caller.encrypt("shop", "k").await.assert_code(code);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_returns_no_bootstrap_token_and_lifts_no_restriction() {
    let mut cluster = one_node(Minting::Open).await;
    let old_root = TestCaller::root(&cluster);
    old_root.namespace("shop").await;
    for name in ["locked", "protected", "denied"] {
        old_root.key("shop", json!({"name": name})).await;
    }
    let user = old_root.token("shop", &["user"]).await;
    let stranger = old_root.token("shop", &[]).await;
    let privileged =
        [old_root.token("shop", &["admin"]).await, old_root.token(CLUSTER, &["operator"]).await];
    let forbid = |action| statement("forbid", &user.principal, action, "");
    old_root.put_policy("shop", "changed", &forbid("sign")).await.ok();
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    run_cli(&cluster, "key update locked --policy-only true --namespace shop", 0);
    run_cli(&cluster, "key update protected --deletion-protection true --namespace shop", 0);
    let mixed = statement("permit", &stranger.principal, "encrypt", "") + &forbid("encrypt");
    old_root.put_policy("shop/keys/denied", "mixed", &mixed).await.ok();
    old_root.put_policy("shop", "changed", &forbid("make_data_key")).await.ok();
    write_tombstones(&cluster, "list");

    for _ in 0..2 {
        let printed = restore(&mut cluster, "--suspend-credentials --tombstones list").await;
        assert!(printed.contains("turned on `policy_only` for the key shop/locked"), "{printed}");
    }
    let listed = run_cli(&cluster, "credential suspended", 0);
    assert!(!listed.contains("bootstrap"), "{listed}");
    let printed = run_cli(&cluster, "credential resume --all --yes", 0);
    for token in &privileged {
        assert!(printed.contains(&token.principal), "{printed}");
        token.call("GET /v1/auth/self").await.assert_code("unauthenticated");
        run_cli(&cluster, &format!("credential resume {}", token.principal), 0);
        token.call("GET /v1/auth/self").await.ok();
    }
    old_root.call("GET /v1/auth/self").await.assert_code("unauthenticated");
    user.encrypt("shop", "k").await.ok();
    for (caller, key) in [(&user, "locked"), (&user, "denied"), (&stranger, "denied")] {
        caller.encrypt("shop", key).await.assert_code("forbidden");
    }
    user.send("POST /v1/namespaces/shop/keys/k/data-key", json!({"bits": 256}))
        .await
        .assert_code("forbidden");
    let shown =
        TestCaller::root(&cluster).call("GET /v1/namespaces/shop/keys/protected").await.ok();
    assert_eq!(shown["deletion_protection"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redacted_url_can_be_approved_sent_back_and_compared() {
    const SECRET: &str = "t0ken-in-the-url";
    let team = Team::start(1).await;
    let cluster = &team.cluster;
    let outside = tempfile::tempdir().unwrap();
    let (Receivers { http, vkey, .. }, _running) = Receivers::start(outside.path()).await;
    let url = format!("http://{http}/webhook?key={SECRET}");
    let options = json!({"url": url, "secret": crate::e2e::audit::receivers::SECRET});
    let sink = json!({"id": "siem", "kind": "webhook", "options": options});
    let witnesses =
        json!({"witnesses": [{"url": format!("http://{http}/{SECRET}"), "vkey": vkey}]});
    team.enable_dual_control();
    let mut shown = Vec::new();
    for (call, body) in [("POST /v1/audit/sinks", sink), ("PATCH /v1/audit/witnesses", witnesses)] {
        let pending = held(team.ann.send(call, body.clone()).await);
        let request = approve(&team.bob, &pending).await.ok();
        assert!(request.to_string().contains(&format!("{http}/...")), "{request}");
        let execute = format!("POST /v1/approvals/{}/execute", text(&pending["id"]));
        shown.extend([request, team.ann.send(&execute, body).await.ok()]);
    }
    // A client may send back what it was shown.
    let redacted = json!({"options": {"url": format!("http://{http}/...")}});
    shown.push(team.approved("PATCH /v1/audit/sinks/siem", redacted).await.ok());
    let mut printed = json!(shown).to_string();
    for line in [
        "audit sinks list -o json",
        "audit witnesses list",
        "export-config --out exported",
        "apply --file exported --check",
    ] {
        printed += &run_cli(cluster, line, 0);
    }
    assert!(printed.contains(&hex::encode(crypto::sha256(url.as_bytes()))), "{printed}");
    assert!(!printed.contains(SECRET), "{printed}");

    // `apply` still notices another path.
    let secrets = cluster.folder().join("exported/secrets");
    fs::create_dir(&secrets).unwrap();
    fs::write(secrets.join("siem.secret"), "s").unwrap();
    for (content, code) in [(url.clone(), 0), (format!("{url}2"), 2)] {
        fs::write(secrets.join("siem.url"), content).unwrap();
        run_cli(cluster, "apply --file exported --check", code);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_encrypts_stored_urls_and_redacts_stored_requests() {
    const SECRET: &str = "t0ken-of-the-old-release";
    let released = Release::NEWEST.program();
    let mut cluster = DevCluster::start_release(&ReleaseOptions::new(&released)).await;
    let root = TestCaller::root(&cluster);
    let outside = tempfile::tempdir().unwrap();
    let (Receivers { http, .. }, _running) = Receivers::start(outside.path()).await;
    let sink = |id: &str, query: &str| {
        let url = format!("http://{http}/{id}{query}");
        json!({"id": id, "kind": "webhook", "options": {"url": url, "secret": crate::e2e::audit::receivers::SECRET}})
    };
    root.send("POST /v1/audit/sinks", sink("webhook", "")).await.ok();
    let rule = json!({"operations": ["put_audit_sink"], "approvals": 1});
    root.send("PUT /v1/cluster/approval-rules/sinks", rule).await.ok();
    let pending =
        held(root.send("POST /v1/audit/sinks", sink("held", &format!("?{SECRET}"))).await);
    let show = format!("GET /v1/approvals/{}", text(&pending["id"]));
    assert!(root.call(&show).await.ok().to_string().contains(SECRET));

    cluster.restart_together(&binary()).await;
    await_newest_format(&cluster).await;
    assert!(!root.call(&show).await.ok().to_string().contains(SECRET));
    // A backup is the only view of the whole state.
    let recipient = new_recipient(&cluster);
    eventually("the sink is encrypted, and the request is redacted", async || {
        run_cli(&cluster, &format!("backup --recipient {recipient} --out backup --force"), 0);
        let identities = fs::read_to_string(cluster.folder().join("identity")).unwrap();
        let backup = fs::File::open(cluster.folder().join("backup")).unwrap();
        let mut state = Vec::new();
        let identities = Identities::parse(&identities).unwrap();
        DecryptingReader::start(&identities, backup).unwrap().read_to_end(&mut state).unwrap();
        let state = String::from_utf8_lossy(&state);
        state.contains(&format!("{http}/... ")) && !state.contains(SECRET)
    })
    .await;
    cluster.restart_together(&binary()).await;
    let leaf = root.send("POST /v1/keys", json!({"name": "later"})).await.leaf();
    eventually("the sink still delivers", async || {
        leaves(&outside.path().join("webhook.got")).contains(&leaf)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_log_is_pruned_only_once_it_is_archived() {
    let mut cluster = start_with_encrypts(&small_segments(1), 0).await;
    let folder = cluster.folder().join("backup");
    fs::create_dir(&folder).unwrap();
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}'\nrecipients = ['{}']\n",
        folder.display(),
        new_recipient(&cluster)
    );
    cluster
        .reconfigure(0, |config| {
            config.replace("size_max = \"2GiB\"", "size_max = '64KiB'") + &section
        })
        .await;
    let last = encrypt_times(&cluster, 3_000).await;
    let client = cluster.client();
    eventually("the log is pruned", async || client.audit().await.unwrap().minimum > last / 2)
        .await;
    let asked = encrypt_times(&cluster, 10).await;
    run_cli(&cluster, &format!("audit prune --before {asked} --yes"), 0);
    let archive = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
    let archives =
        archive.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("audit-"));
    let names: Vec<_> = archives
        .flat_map(|path| fs::read_dir(path).unwrap())
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    for first in (0..last - 256).step_by(256) {
        assert!(
            names.iter().any(|name| name.starts_with(&format!("audit-{first:020}"))),
            "{first}: {names:?}"
        );
    }
}
