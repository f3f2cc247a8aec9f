//! Tests the `serve_on` setting, with which followers compute operations themselves.

use std::fs;

use aws_lc_rs::digest::{SHA256, digest};
use chaos_tests::aws::{AwsCaller, Credentials, xks_request};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use serde_json::{Value, json};
use transport::Channel;
use wire::header::{COMPUTED_BY, NO_FORWARD};

use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{REQUEST_TIMEOUT, TestCaller, TestResponse};
use crate::e2e::support::faulty_member::FaultyMember;
use crate::e2e::support::keys::{HELLO, create, kinds, protect};
use crate::e2e::support::metric;

const SERVED: &str = r#"strongroom_follower_operations_total{outcome="served"}"#;

/// Sets `serve_on` to `any` on a cluster with the key `k`. Returns the leader and a follower.
async fn serve_on_any(cluster: &DevCluster) -> (usize, usize) {
    let root = TestCaller::root(cluster);
    root.namespace("default").await;
    assert!(run_cli(cluster, "cluster settings --serve-on any", 0).contains("any"));
    cluster.await_caught_up().await;
    let leader = cluster.leader().await;
    (leader, (leader + 1) % 3)
}

/// Returns the index of the node that a response names as having computed it.
fn computed_by(cluster: &DevCluster, response: &TestResponse) -> usize {
    let id = response.header(COMPUTED_BY);
    cluster.nodes.iter().position(|node| node.id.to_string() == id).expect("a node of the cluster")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_receiving_node_computes_and_the_audit_record_names_it() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster).at(follower);
    for node in 0..3 {
        let response = root.at(node).encrypt("default", "k").await;
        assert_eq!(computed_by(&cluster, &response), node);
        let record = root.audit_record(&response).await;
        let id = cluster.nodes[node].id.to_string();
        assert_eq!(record.details.get("computed_by"), (node != leader).then_some(&id));
        let ciphertext = json!({"ciphertext": response.ok()["ciphertext"]});
        root.at(2 - node).send("POST /v1/keys/k/decrypt", ciphertext).await.ok();
    }
    let direct = root.with_header(NO_FORWARD, "1").encrypt("default", "k").await;
    assert_eq!(computed_by(&cluster, &direct), follower);

    root.send("PATCH /v1/cluster/settings", json!({"draft_algorithms": true})).await.ok();
    for (number, (algorithm, purpose)) in kinds().into_iter().enumerate() {
        let key = json!({"name": format!("k{number}"), "algorithm": algorithm, "purpose": purpose});
        let key = create(&root.client, key).await;
        cluster.await_caught_up().await;
        let before = metric(&cluster, follower, SERVED).await;
        protect(&root.client, &key).await.unwrap();
        assert!(metric(&cluster, follower, SERVED).await > before, "{algorithm} {purpose}");
    }

    let cached_keys = async || metric(&cluster, follower, "strongroom_cached_keys").await;
    assert!(cached_keys().await > Some(0));
    let settings = root.send("PATCH /v1/cluster/settings", json!({"serve_on": null})).await.ok();
    assert_eq!(settings["serve_on"], "leader");
    eventually("the follower wipes its cache", async || cached_keys().await == Some(0)).await;
    assert_eq!(computed_by(&cluster, &root.encrypt("default", "k").await), leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fresh_changes_take_effect_at_once_and_the_leader_decides_rejections() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster).at(leader);
    // A follower learns of a change some milliseconds after the leader has acknowledged it.
    for round in 0..20 {
        let name = format!("key-{round}");
        let user = root.token("default", &["user"]).await.at(follower);
        root.key("default", json!({"name": name})).await;
        user.encrypt("default", &name).await.ok();
        eventually("the follower computes", async || {
            computed_by(&cluster, &user.encrypt("default", &name).await) == follower
        })
        .await;
        root.call(&format!("POST /v1/keys/{name}/disable")).await.ok();
        let rejected = user.encrypt("default", &name).await;
        assert_eq!(computed_by(&cluster, rejected.assert_code("wrong_state")), leader);
        root.call(&format!("DELETE /v1/tokens/{}", user.id())).await.ok();
        user.encrypt("default", "k").await.assert_code("unauthenticated");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_count_the_operations_of_all_nodes_together() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "limited", "limits": {"uses": 3}})).await;
    cluster.await_caught_up().await;
    for node in 0..3 {
        root.at(node).encrypt("default", "limited").await.ok();
    }
    root.at(follower).encrypt("default", "limited").await.assert_code("limit_reached");

    root.send("PATCH /v1/namespaces/default", json!({"quotas": {"uses_per_second": 1}})).await.ok();
    cluster.await_caught_up().await;
    let started = std::time::Instant::now();
    let mut served = 0;
    for node in (0..3).cycle().take(30) {
        let response = root.at(node).encrypt("default", "k").await;
        if response.code() == "ok" {
            served += 1;
        } else {
            assert_eq!(computed_by(&cluster, response.assert_code("rate_limited")), leader);
        }
    }
    assert!((1..=1 + started.elapsed().as_secs()).contains(&served), "{served} were served");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_failed_hsm_forwards() {
    let options = ClusterOptions { hsm: Hsm::SoftHsm, ..ClusterOptions::three_nodes() };
    let cluster = DevCluster::start(&options).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let tokens = &cluster.nodes[follower].hsm.as_ref().unwrap().tokens_dir;
    let moved = tokens.with_extension("moved");
    let caller = TestCaller::root(&cluster).at(follower);
    let is_computed_by = async |node| {
        let response = caller.encrypt("default", "k").await;
        computed_by(&cluster, response.assert_code("ok")) == node
    };
    eventually("the follower computes", async || is_computed_by(follower).await).await;
    fs::rename(tokens, &moved).unwrap();
    eventually("the follower forwards", async || is_computed_by(leader).await).await;
    fs::rename(&moved, tokens).unwrap();
    eventually("the follower computes again", async || is_computed_by(follower).await).await;
}

/// Returns a message with the audit record of one operation, as `follower` would send it to the leader.
fn record_message(
    cluster: &DevCluster,
    follower: usize,
    action: &str,
    principal: &str,
    credential: &Value,
) -> Vec<u8> {
    let attribution = json!({
        "action": action, "attempt": 1, "request_id": "r", "details": [],
        "edge": cluster.nodes[follower].id, "source": null, "basis": null,
    });
    let entry = json!({
        "operation": vec![7; 16], "attribution": attribution, "basis": 0, "intent": "Release",
        "decided_at": wire::Time::now().0, "versions": [], "aad": null, "again": null,
    });
    let read_set = json!({
        "key": null, "by": principal, "roles": 0, "namespace": "default", "policies": [],
        "anchors": [], "valid_until": null,
    });
    let group =
        json!({"credential": credential, "source": null, "read_set": read_set, "entries": []});
    let entry: model::AuditedOperation =
        rmp_serde::from_slice(&rmp_serde::to_vec(&entry).unwrap()).unwrap();
    let entries = trust::encode(&vec![vec![entry]]);
    // The guards version, and then the entries as MessagePack's `bin 8`.
    let trailer = [1, 0xc4, u8::try_from(entries.len()).unwrap()];
    [&[6], &*rmp_serde::to_vec(&[group]).unwrap(), &trailer, &entries].concat()
}

/// A member that has no caller's credential must not be able to write records in a caller's name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_commits_only_records_that_carry_their_callers_credential() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster);
    let other = root.mint("default", &["user"]).await.ok();
    let member = FaultyMember::impersonate(&cluster, follower).await;
    let send = async |token: &str| {
        let credential = json!({"Bearer": token.as_bytes()});
        let message =
            record_message(&cluster, follower, "draw_random", &root.principal, &credential);
        member.send_for_text(leader, Channel::Forward, message).await
    };
    for token in ["sr.unknown", other["token"].as_str().unwrap()] {
        let verdict = send(token).await;
        assert!(verdict.contains("Declined"), "{verdict}");
    }
    let verdict = send(&cluster.token).await;
    assert!(verdict.contains("Committed"), "{verdict}");
    let repeated = send(&cluster.token).await;
    assert!(repeated.contains("Unknown"), "an attempt is committed only once: {repeated}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_computes_signed_requests_until_their_access_key_is_revoked() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster).at(leader);
    root.key("default", json!({"name": "external", "algorithm": "aes-256-raw"})).await;
    let endpoint = cluster.nodes[follower].aws_endpoint.as_deref().unwrap();
    let aws = AwsCaller::new(endpoint, &cluster.ca, REQUEST_TIMEOUT).unwrap();
    let served = async || metric(&cluster, follower, SERVED).await.unwrap_or(0);

    let created = aws.send("CreateKey", &json!({})).await.unwrap();
    let created: Value = created.json().unwrap();
    let plaintext = json!({"KeyId": created["KeyMetadata"]["Arn"], "Plaintext": HELLO});
    eventually("the follower computes for AWS KMS", async || {
        let before = served().await;
        assert_eq!(aws.send("Encrypt", &plaintext).await.unwrap().status, 200);
        served().await > before
    })
    .await;

    let encrypt = async |credentials: &Credentials| {
        let request = xks_request("external", "encrypt", json!({"plaintext": HELLO}));
        aws.send_xks(credentials, request).await.unwrap().status
    };
    // A follower learns of a change some milliseconds after the leader has acknowledged it.
    for _ in 0..5 {
        let credentials = Credentials::create_for_xks(&root.client, None).await.unwrap();
        eventually("the follower computes for XKS", async || {
            let before = served().await;
            assert_eq!(encrypt(&credentials).await, 200);
            served().await > before
        })
        .await;
        let before = served().await;
        let wrong = Credentials { secret: "wrong".into(), ..credentials.clone() };
        assert_eq!(encrypt(&wrong).await, 401);
        root.client.revoke_access_key(&credentials.id).await.unwrap();
        assert_eq!(encrypt(&credentials).await, 401);
        assert_eq!(served().await, before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_verifies_the_signature_of_a_followers_record() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let (leader, follower) = serve_on_any(&cluster).await;
    let root = TestCaller::root(&cluster).at(leader);
    let other = root.token("default", &["user"]).await;
    let principal = Some(root.principal.clone());
    let valid = Credentials::create_for_xks(&root.client, principal).await.unwrap();
    let wrong = Credentials { secret: "wrong".into(), ..valid.clone() };
    let member = FaultyMember::impersonate(&cluster, follower).await;
    for (credentials, action, principal, expected) in [
        (&wrong, "xks_encrypt", &root.principal, "Declined"),
        (&valid, "draw_random", &root.principal, "Declined"),
        (&valid, "xks_encrypt", &other.principal, "Declined"),
        (&valid, "xks_encrypt", &root.principal, "Committed"),
    ] {
        let message =
            record_message(&cluster, follower, action, principal, &xks_signature(credentials));
        let verdict = member.send_for_text(leader, Channel::Forward, message).await;
        assert!(verdict.contains(expected), "{action} as {principal}: {verdict}");
    }
}

/// Returns the credential of an empty XKS request, as nodes send it to each other.
fn xks_signature(credentials: &Credentials) -> Value {
    let headers = credentials.xks_headers("kms", "/", b"");
    let [(_, authorization), (_, time)] = headers.as_slice() else { panic!("{headers:?}") };
    let (_, signature) = authorization.rsplit_once('=').unwrap();
    let head = format!("POST\n/\n\nhost:kms\nx-amz-date:{time}\n\nhost;x-amz-date\n");
    let body_digest = digest(&SHA256, b"").as_ref().to_vec();
    json!({"Signed": {
        "access_key_id": credentials.id, "session_token": null, "timestamp": time,
        "region": credentials.region, "service": "kms-xks-proxy", "canonical_head": head.as_bytes(),
        "declared_digest": null, "signature": hex::decode(signature).unwrap(),
        "body_digest": body_digest,
    }})
}
