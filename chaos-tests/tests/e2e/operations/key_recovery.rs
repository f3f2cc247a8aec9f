//! Tests `key recover` and the defaults that keep a mistake from destroying a key, on real processes.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::KeyState;

use super::backup_health::{await_finding, back_up_to_folder, create_key, start};
use super::released::certificates::assert_revoked;
use super::restore::side_effects::new_recipient;
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::TestCaller;
use crate::e2e::support::metric;

/// The arguments that name the backup and the kit.
fn source(cluster: &DevCluster, from: &str) -> String {
    let shares = fs::read_dir(cluster.folder().join("kit")).unwrap();
    let shares: Vec<_> = shares.map(|share| share.unwrap().path().display().to_string()).collect();
    format!("--from {from} --identity identity --kit-share {}", shares.join(" "))
}

fn recover(cluster: &DevCluster, target: &str, from: &str, code: i32) -> String {
    let key = cluster.operator_key.display();
    run_cli(
        cluster,
        &format!("key recover {target} {} --operator-key {key}", source(cluster, from)),
        code,
    )
}

pub(crate) async fn destroy(cluster: &DevCluster, name: &str) {
    run_cli(cluster, &format!("key destroy {name} --after 1s --force"), 0);
    let client = cluster.client();
    let is_destroyed = async || client.key(name).await.unwrap().state == KeyState::Destroyed;
    eventually("the destruction", is_destroyed).await;
}

async fn rotate_kek(cluster: &DevCluster) {
    let epoch = cluster.status().await.kek.epoch;
    cluster.client().rotate_kek().await.unwrap();
    eventually("all keys are rewrapped", async || {
        let kek = cluster.status().await.kek;
        kek.epoch > epoch && kek.rewrapped == kek.total
    })
    .await;
}

fn run_all(cluster: &DevCluster, lines: &[&str]) {
    for line in lines {
        run_cli(cluster, line, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_decrypts_its_old_data_after_two_commands() {
    let mut cluster = start(3).await;
    back_up_to_folder(&mut cluster).await;
    run_all(&cluster, &["cluster settings --min-destruction-after 1s", "key create orders"]);
    let root = TestCaller::root(&cluster);
    let token = root.send("POST /v1/tokens", json!({"name": "shop", "roles": ["user"]})).await.ok();
    let application = cluster.client().with_token(token["token"].as_str().unwrap()).unwrap();
    let call = async |operation: &str, body: Value| {
        let request = client::Request::usage(format!("/v1/keys/orders/{operation}"));
        application.call::<Value>(request.json(&body).unwrap()).await.map(|response| response.value)
    };
    let is_done = AtomicBool::new(false);
    let run_application = async {
        let mut stored = Vec::new();
        while !is_done.load(Ordering::Relaxed) {
            stored.extend(call("encrypt", json!({"plaintext": "aGk="})).await);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        stored
    };
    let mistake = async {
        for _ in 0..2 {
            tokio::time::sleep(Duration::from_millis(200)).await;
            cluster.client().rotate_key("orders").await.unwrap();
        }
        run_cli(&cluster, "key destroy orders --after 1h", 0);
        await_finding(&cluster, "blocked_key_use", true).await;
        run_cli(&cluster, "key cancel-destruction orders", 0);
        destroy(&cluster, "orders").await;
        run_cli(&cluster, "key erasure orders --purge --out first", 0);
        rotate_kek(&cluster).await;
        let shown = recover(&cluster, "orders", "backup", 0);
        assert!(
            shown.lines().any(|line| line.starts_with("destroyed at") && line.ends_with('-')),
            "{shown}"
        );
        assert!(call("encrypt", json!({"plaintext": "aGk="})).await.is_err());
        run_cli(&cluster, "key enable orders", 0);
        is_done.store(true, Ordering::Relaxed);
    };
    let (stored, ()) = tokio::join!(run_application, mistake);
    assert_eq!(
        [&stored[0]["version"], &stored[stored.len() - 1]["version"]].map(|one| one == 1),
        [true, false]
    );
    for encrypted in stored {
        let decrypted = call("decrypt", json!({"ciphertext": encrypted["ciphertext"]})).await;
        assert_eq!(decrypted.unwrap()["plaintext"], "aGk=");
    }

    rotate_kek(&cluster).await;
    destroy(&cluster, "orders").await;
    let certificate = run_cli(&cluster, "key erasure orders --purge --out second", 0);
    assert!(certificate.contains("the operators returned it from a backup"), "{certificate}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_needs_signatures_and_passes_the_guards() {
    let mut cluster = start(1).await;
    back_up_to_folder(&mut cluster).await;
    run_all(
        &cluster,
        &["cluster settings --min-destruction-after 1s", "key create k", "key create other"],
    );
    assert!(recover(&cluster, "k", "backup", 2).contains("no version that is destroyed"));
    // The newest state with the key is then for another kit, so the search must go back.
    let key = cluster.operator_key.display().to_string();
    let old_kit = cluster.client().recovery_kits().await.unwrap().remove(0).id;
    run_cli(
        &cluster,
        &format!("recovery-kit create --name next --out next --operator-key {key}"),
        0,
    );
    run_cli(&cluster, &format!("recovery-kit drop {old_kit} --yes"), 0);
    rotate_kek(&cluster).await;
    assert!(create_key(&cluster, "later").await);
    for name in ["k", "other"] {
        destroy(&cluster, name).await;
    }

    let line = |name| format!("key recover {name} {} --change request", source(&cluster, "backup"));
    let unsigned = run_cli(&cluster, &line("k"), 2);
    assert!(
        unsigned.contains("skipping") && unsigned.contains("operator sign request"),
        "{unsigned}"
    );
    run_cli(&cluster, &format!("operator sign request --operator-key {key} --yes"), 0);
    assert!(run_cli(&cluster, &line("other"), 1).contains("another key"));
    let root = TestCaller::root(&cluster);
    for action in ["any_import", "any_cancel_destruction"] {
        let text =
            format!(r#"forbid(principal, action in [Action::"{action}"], resource is Key);"#);
        root.send("PUT /v1/namespaces/default/policies/guard", json!({"text": text})).await.ok();
        run_cli(&cluster, &line("k"), 2);
    }
    root.send("DELETE /v1/namespaces/default/policies/guard", Value::Null).await.ok();
    assert_eq!(cluster.client().key("k").await.unwrap().state, KeyState::Destroyed);
    run_cli(&cluster, &line("k"), 0);
    destroy(&cluster, "k").await;
    assert!(run_cli(&cluster, &line("k"), 1).contains("used already"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn material_that_was_deleted_before_the_destruction_is_found() {
    let mut cluster = start(1).await;
    back_up_to_folder(&mut cluster).await;
    fs::write(cluster.folder().join("material"), [0xa7; 32]).unwrap();
    let import = "key import k material --algorithm aes-256-gcm --material-expires-at 4s";
    run_all(&cluster, &["cluster settings --min-destruction-after 1s", import]);
    let client = cluster.client();
    let is_deleted = async || client.key("k").await.unwrap().state == KeyState::PendingImport;
    eventually("the material expires", is_deleted).await;
    // A later increment must hold the deletion before the key is destroyed.
    assert!(create_key(&cluster, "later").await);
    destroy(&cluster, "k").await;
    assert!(recover(&cluster, "k", "backup", 0).contains("erased already"));
    run_cli(&cluster, "key enable k", 0);
    TestCaller::root(&cluster).encrypt("default", "k").await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ca_needs_force_and_returns_with_its_revocations() {
    let cluster = start(1).await;
    run_all(
        &cluster,
        &[
            "cluster settings --min-destruction-after 1s",
            "ca create root --subject CN=Root",
            "ca create good --subject CN=Good --parent root",
            "ca create bad --subject CN=Bad --parent root",
        ],
    );
    run_cli(&cluster, &format!("backup --recipient {} --out file", new_recipient(&cluster)), 0);
    let pem = run_cli(&cluster, "key certificate ca-bad", 0);
    let (_, first) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).unwrap();
    let serial = hex::encode(first.parse_x509().unwrap().raw_serial());
    run_cli(&cluster, &format!("ca revoke root --serial {serial} --cause key_compromise"), 0);
    for target in ["ca-root", "ca-root --version 1"] {
        assert!(run_cli(&cluster, &format!("key destroy {target}"), 2).contains("force"));
    }
    for name in ["ca-bad", "ca-root"] {
        destroy(&cluster, name).await;
    }
    for name in ["ca-bad", "ca-root"] {
        recover(&cluster, name, "file", 0);
        run_cli(&cluster, &format!("key enable {name}"), 0);
    }
    let versions = cluster.client().versions("ca-bad").await.unwrap();
    assert_eq!(versions[0].state, wire::VersionState::Deactivated);
    run_cli(&cluster, "ca rollover good", 0);
    assert_revoked(&TestCaller::root(&cluster), "/v1/cas/root/crl", &serial).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_without_a_kit_fails_and_the_default_follows_the_kit() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    run_cli(&cluster, "cluster settings --development false", 0);
    let recipient = new_recipient(&cluster);
    let take = format!("backup --recipient {recipient} --out file --force");
    for line in [&take, "backup verify file --identity identity"] {
        assert!(run_cli(&cluster, line, 1).contains("no recovery kit"));
        run_cli(&cluster, &format!("{line} --without-kit"), 0);
    }
    let folder = cluster.folder().join("backup");
    fs::create_dir(&folder).unwrap();
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}'\nrecipients = ['{recipient}']\n",
        folder.display()
    );
    cluster.reconfigure(0, |config| config + &section).await;
    await_finding(&cluster, "no recovery kit opens it", true).await;
    run_cli(&cluster, "backup verify backup --identity identity --without-kit", 0);
    cluster.reconfigure(0, |config| config + "without_kit = true\n").await;
    run_cli(&cluster, "backup now", 0);

    let client = cluster.client();
    let acts = async |expected| {
        eventually("the default", async || {
            client.settings().await.unwrap().backup_before_use == expected
        })
        .await;
    };
    let key = cluster.operator_key.display();
    run_cli(&cluster, &format!("recovery-kit create --out kit --operator-key {key}"), 0);
    run_cli(&cluster, &take, 0);
    acts(true).await;
    run_cli(&cluster, "cluster settings --backup-before-use false", 0);
    cluster.reconfigure(0, |config| config).await;
    run_cli(&cluster, "backup now", 0);
    assert!(!client.settings().await.unwrap().backup_before_use, "off stays off");
    run_cli(&cluster, "cluster settings --backup-before-use default", 0);
    acts(true).await;
    let kit = client.recovery_kits().await.unwrap().remove(0).id;
    run_cli(&cluster, &format!("recovery-kit drop {kit} --yes"), 0);
    await_finding(&cluster, "backup_before_use_stopped", true).await;
    run_cli(&cluster, "key create k", 0);
    TestCaller::root(&cluster).encrypt("default", "k").await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_used_key_that_expires_within_30_days_is_reported() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let root = TestCaller::root(&cluster);
    for (name, expiry) in [("idle", "29d"), ("later", "31d"), ("soon", "29d")] {
        run_cli(&cluster, &format!("key create {name} --expires-at {expiry}"), 0);
    }
    for name in ["later", "soon"] {
        root.encrypt("default", name).await.ok();
    }
    await_finding(&cluster, "The key soon in default is in use, and expires", true).await;
    let count = async || metric(&cluster, 0, "strongroom_keys_expiring").await;
    eventually("the metric", async || count().await == Some(1)).await;
    run_cli(&cluster, "key update soon --expires-at none", 0);
    await_finding(&cluster, "expiring_key", false).await;
}
