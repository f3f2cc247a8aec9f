//! Tests keys of every algorithm through their whole lifecycle and in every state.

use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use client::Client;
use model_types::{Operation, State, StateRule};
use serde_json::{Value, json};
use wire::{Algorithm, Code, TokenRole};

use crate::e2e::support::audit::eventually;
use crate::e2e::support::keys::{HELLO, bytes, create, get, import, kinds, patch, post, protect};
use crate::e2e::support::{figure, until_status};

/// The time to generate an RSA-4096 key is random. Beside other tests, it can exceed the client's
/// default deadline of 30 s.
const KEY_GENERATION_DEADLINE: Duration = Duration::from_mins(3);

async fn allow_all(client: &Client) {
    let settings = json!({"draft_algorithms": true, "min_destruction_after": "0s"});
    patch(client, "/v1/cluster/settings", settings).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_of_every_algorithm_is_used_rotated_backed_up_restored_and_destroyed() {
    run_every_lifecycle(Hsm::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_of_every_algorithm_is_used_rotated_backed_up_restored_and_destroyed_on_softhsm() {
    run_every_lifecycle(Hsm::SoftHsm).await;
}

async fn run_every_lifecycle(hsm: Hsm) {
    let cluster = DevCluster::start(&ClusterOptions { hsm, ..ClusterOptions::three_nodes() }).await;
    let other = DevCluster::start(&ClusterOptions::default()).await;
    let source = cluster.client().with_deadline(KEY_GENERATION_DEADLINE);
    let target = other.client();
    let draft = post(&source, "/v1/keys", json!({"name": "x", "algorithm": "x-wing"})).await;
    assert_eq!(draft, Err(Code::InvalidArgument));
    cluster.permit_export(&cluster.token).await;
    allow_all(&source).await;
    allow_all(&target).await;
    let recipient = get(&target, "/v1/backup-recipient").await.unwrap();
    let mut all = Vec::new();
    for (number, (algorithm, purpose)) in kinds().into_iter().enumerate() {
        let name = format!("{algorithm}.{purpose}");
        let client = source.starting_at(number % 3);
        let new =
            json!({"name": name, "algorithm": algorithm, "purpose": purpose, "export": "sealed"});
        let key = create(&client, new).await;
        let first = protect(&client, &key).await.unwrap();
        assert_eq!(
            post(&client, &format!("{name}/rotate"), json!({})).await.unwrap()["primary_version"],
            2
        );
        all.push((name, [first, protect(&client, &key).await.unwrap()]));
    }
    // A KEK rotation must preserve every kind of key, and earlier key backups must stay restorable.
    let early = post(&source, &format!("{}/backup", all[0].0), json!({})).await.unwrap();
    let epoch = cluster.status().await.kek.epoch;
    post(&source, "/v1/cluster/rotate-kek", json!({})).await.unwrap();
    let has_moved =
        |it: &wire::ClusterStatus| it.kek.epoch > epoch && it.kek.rewrapped == it.kek.total;
    until_status(&cluster, "all is re-wrapped", Duration::from_mins(1), has_moved).await;
    cluster.make_leader((cluster.leader().await + 1) % 3).await;
    assert_eq!(post(&source, "restore", early.clone()).await.unwrap()["name"], all[0].0);
    assert_eq!(post(&target, "restore", early).await, Err(Code::CryptographicFailure));
    let mut backups = Vec::new();
    for (name, protected) in &all {
        let path = format!("{name}/backup");
        backups.push(post(&source, &path, json!({})).await.unwrap());
        let restored =
            post(&target, "restore", post(&source, &path, recipient.clone()).await.unwrap()).await;
        assert_eq!(restored.unwrap()["usage"]["uses"], 2, "{name}");
        for (version, one) in (1..).zip(protected) {
            for client in [&source, &target] {
                assert_eq!(
                    one.verify(client, name, false).await.unwrap()["version"],
                    version,
                    "{name}"
                );
            }
        }
        post(&source, &format!("{name}/schedule-destruction"), json!({})).await.unwrap();
    }
    for ((name, protected), backup) in all.iter().zip(backups) {
        eventually(name, async || get(&source, name).await.unwrap()["state"] == "destroyed").await;
        assert_eq!(protected[0].verify(&source, name, false).await, Err(Code::WrongState));
        assert_eq!(post(&source, "restore", backup).await, Err(Code::WrongState), "{name}");
    }
    let remains = &get(&source, &all[0].0).await.unwrap()["remains"];
    assert_eq!(remains["kept_by"], json!([1, 2, 3]), "no log was purged yet");
    assert_eq!(cluster.status().await.last_destruction.unwrap().remains.kept_by, [1, 2, 3]);
    figure("algorithms, kinds of keys", format!("{}, {}", Algorithm::ALL.len(), all.len()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_operation_follows_the_key_state_table() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client().with_deadline(KEY_GENERATION_DEADLINE);
    let mut responses = 0;
    allow_all(&client).await;
    for (algorithm, purpose) in kinds() {
        let name = format!("{algorithm}.{purpose}");
        let key =
            create(&client, json!({"name": name, "algorithm": algorithm, "purpose": purpose}))
                .await;
        let protected = protect(&client, &key).await.unwrap();
        // First suspend, disable and re-enable a single key version. Then take the whole key
        // through its lifecycle states, including the irreversible ones.
        let steps = [
            "versions/1/suspend",
            "versions/1/disable",
            "versions/1/enable",
            "suspend",
            "disable",
            "enable",
            "deactivate",
            "compromise",
            "schedule-destruction",
            "cancel-destruction",
            "enable",
        ];
        for step in steps {
            let body = match step {
                "compromise" => json!({"reason": "seen"}),
                "schedule-destruction" => json!({"after": "1h"}),
                _ => json!({}),
            };
            let state =
                post(&client, &format!("{name}/{step}"), body).await.unwrap()["state"].clone();
            let state: State = serde_json::from_value(state).unwrap();
            let expected = |operation, accepts| match state.rule(operation) {
                StateRule::Allowed => Ok(()),
                StateRule::IfAccepted if accepts => Ok(()),
                StateRule::IfAccepted | StateRule::Denied => Err(Code::WrongState),
            };
            let case = format!("{name} after {step}");
            assert_eq!(
                protect(&client, &key).await.map(drop),
                expected(Operation::Protect, false),
                "{case}"
            );
            for accepts in [false, true].into_iter().filter(|_| protected.has_inverse()) {
                let response = protected.verify(&client, &name, accepts).await;
                let is_marked = response.as_ref().is_ok_and(|it| it["compromised"] == true);
                assert_eq!(is_marked, accepts && state == State::Compromised, "{case}");
                assert_eq!(response.map(drop), expected(Operation::Process, accepts), "{case}");
                responses += 1;
            }
            let public = if algorithm.has_public_key() {
                expected(Operation::ShowPublicKey, false)
            } else {
                Err(Code::UnsupportedForKey)
            };
            assert_eq!(
                get(&client, &format!("{name}/public-key")).await.map(drop),
                public,
                "{case}"
            );
            responses += 2;
        }
        let unfit = if purpose == wire::Purpose::Mac { "sign" } else { "mac" };
        let unfit = post(&client, &format!("{name}/{unfit}"), json!({"message": HELLO})).await;
        assert_eq!(unfit, Err(Code::UnsupportedForKey), "{name}");
    }
    figure("answers that are the table's", responses);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_and_export_follow_the_key_settings() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    cluster.permit_export(&cluster.token).await;
    let key =
        create(&client, json!({"name": "e", "origin": "external", "export": "plaintext"})).await;
    assert_eq!(
        (&key["state"], protect(&client, &key).await.err()),
        (&json!("pending_import"), Some(Code::WrongState))
    );
    assert_eq!(import(&client, "e", &[1; 31], json!({})).await, Err(Code::CryptographicFailure));
    let soon = wire::Time(crate::e2e::support::keys::now_ms() + 3_000);
    import(&client, "e", &[1; 32], json!({"material_expires_at": soon})).await.unwrap();
    let protected = protect(&client, &key).await.unwrap();
    eventually("it expires", async || {
        get(&client, "e").await.unwrap()["state"] == "pending_import"
    })
    .await;
    assert_eq!(protected.verify(&client, "e", false).await, Err(Code::WrongState));
    assert_eq!(import(&client, "e", &[2; 32], json!({})).await, Err(Code::CryptographicFailure));
    assert_eq!(import(&client, "e", &[1; 32], json!({})).await.unwrap()["state"], "enabled");
    assert_eq!(
        import(&client, "e", &[2; 32], json!({"new_version": true})).await.unwrap()["primary_version"],
        2
    );
    protected.verify(&client, "e", false).await.unwrap();
    assert_eq!(post(&client, "e/rotate", json!({})).await, Err(Code::UnsupportedForKey));
    assert_eq!(
        bytes(&post(&client, "e/export", json!({"version": 1})).await.unwrap()["key_material"]),
        [1; 32]
    );

    create(&client, json!({"name": "sealed", "exportable": true})).await;
    create(&client, json!({"name": "restore", "algorithm": "aes-256-kwp"})).await;
    assert_eq!(
        patch(&client, "restore", json!({"description": "d"})).await.unwrap()["name"],
        "restore"
    );
    let to = json!({"recipient": wire::Bytes64(crypto::seal::Recipient::generate().unwrap().public().into())});
    let exports: [(&str, &Value); 3] = [
        ("sealed/export", &to),
        ("sealed/backup", &to),
        ("restore/wrap", &json!({"key": "sealed"})),
    ];
    for roles in [&[TokenRole::Officer, TokenRole::User], TokenRole::ALL] {
        let token =
            post(&client, "/v1/tokens", json!({"name": "t", "roles": roles})).await.unwrap();
        let by_role = client
            .with_header("authorization", &format!("Bearer {}", token["token"].as_str().unwrap()));
        for (path, body) in exports {
            assert_eq!(
                post(by_role.as_ref().unwrap(), path, body.clone()).await,
                Err(Code::Forbidden),
                "{path}"
            );
            assert_eq!(post(&client, path, body.clone()).await.unwrap().get("key_material"), None);
        }
    }
    for (path, body) in [
        ("sealed/export", json!({})),
        ("restore/export", to.clone()),
        ("restore/backup", to.clone()),
        ("restore/wrap", json!({"key": "restore"})),
    ] {
        assert_eq!(post(&client, path, body).await, Err(Code::UnsupportedForKey), "{path}");
    }
    let query = [("action", Some("export_key".into())), ("outcome", Some("released".into()))];
    assert_eq!(
        client.audit_entries(&query).await.unwrap().entries.len(),
        5,
        "a wrapped key is an export"
    );
}
