//! Generates the archived clusters for compatibility tests. Run it once per release; it uses that
//! release's binary.
//!
//! `CHAOS_MAKE=DIR cargo xtask test make_the_folders -- --ignored`. Never regenerate archives that
//! are already committed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{ClusterArchive, DevCluster, Hsm};
use chaos_tests::isolated;
use client::{Client, Request};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;
use wire::{
    Algorithm, CreateKey, CreateToken, Encrypt, KeyState, ListKeys, Patch, ScheduleDestruction,
    SettingsPatch, Span, Time, TokenRole,
};

use super::expectations::recorded_forms;
use super::succeeded;

const ALGORITHMS: [Algorithm; 3] =
    [Algorithm::Aes256Gcm, Algorithm::Aes128Gcm, Algorithm::ChaCha20Poly1305];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "generates the fixtures of a release"]
async fn make_the_folders() {
    let out = PathBuf::from(std::env::var_os("CHAOS_MAKE").expect("CHAOS_MAKE names a folder"));
    if !isolated::enter(module_path!(), "make_the_folders", Time::now()) {
        return;
    }
    let program = Release::NEWEST.program();
    let mut start = ReleaseOptions { program: &program, hsm: Hsm::SoftHsm, base_port: Some(26500) };

    let mut cluster = DevCluster::start_release(&start).await;
    let mut expectations = populate(&cluster, &program).await;
    for node in [1, 0, 2] {
        cluster.terminate(node);
        cluster.await_exit(node).await;
    }
    pack(&cluster, &out, "softhsm-clean");
    drop(cluster);

    // Restart the cluster that was just archived, to make a second archive that shows a crash: kill
    // one node, write more data, then kill the others.
    let archive = out.join("softhsm-clean.tar.xz");
    let stored = ClusterArchive { archive, nodes: 3, base_port: 26500 };
    let mut cluster = DevCluster::reopen(&program, &stored, &[]).await;
    let early = (cluster.leader().await + 1) % 3;
    cluster.kill(early);
    let mut late = Vec::new();
    for number in 0..150 {
        let name = format!("late-{number}");
        create_key(&cluster.client(), &name, number).await;
        if number % 10 == 0 {
            late.push(encrypt_sample(&cluster.client(), &name, b"late").await);
        }
    }
    expectations["late"] = json!(late);
    for node in cluster.alive() {
        cluster.kill(node);
    }
    for node in 0..3 {
        cluster.await_exit(node).await;
    }
    pack(&cluster, &out, "softhsm-killed");
    drop(cluster);
    write(&out, "softhsm.json", &mut expectations);

    start.hsm = Hsm::Embedded;
    let mut cluster = DevCluster::start_release(&start).await;
    let mut expectations = populate(&cluster, &program).await;
    let leader = cluster.leader().await;
    expectations["leader"] = json!(leader);
    expectations["uncommitted"] = json!(write_without_a_quorum(&mut cluster, leader).await);
    pack(&cluster, &out, "uncommitted");
    write(&out, "uncommitted.json", &mut expectations);
}

/// Pauses the followers and sends writes that only the leader logs, then kills all nodes. Returns
/// the key names.
async fn write_without_a_quorum(cluster: &mut DevCluster, leader: usize) -> Vec<String> {
    let others: Vec<_> = (0..3).filter(|node| *node != leader).collect();
    let client = cluster.direct(leader).with_deadline(Duration::from_millis(400));
    client.health().await.expect("there is a connection");
    for node in &others {
        cluster.pause(*node);
    }
    let names: Vec<_> = (0..8).map(|number| format!("uncommitted-{number}")).collect();
    let mut callers = JoinSet::new();
    for name in names.clone() {
        let client = client.clone();
        callers.spawn(async move {
            let key = CreateKey { name, ..CreateKey::default() };
            let response = client.create_key(&key).await;
            assert!(
                !response.is_err_and(|error| error.is_definite()),
                "the write must not fail definitely"
            );
        });
    }
    callers.join_all().await;
    for node in [leader, others[0], others[1]] {
        cluster.kill(node);
    }
    for node in 0..3 {
        cluster.await_exit(node).await;
    }
    names
}

async fn create_key(client: &Client, name: &str, number: usize) {
    let key = CreateKey {
        name: name.into(),
        algorithm: Some(ALGORITHMS[number % 3]),
        description: Some(format!("key {number},\nof \u{e4}\u{2713}")),
        labels: Some([("n".to_owned(), number.to_string())].into()),
        exportable: Some(number.is_multiple_of(4)),
        deletion_protection: Some(number % 7 == 5),
        ..CreateKey::default()
    };
    client.create_key(&key).await.expect("created");
}

async fn encrypt_sample(client: &Client, key: &str, plaintext: &[u8]) -> [String; 4] {
    let aad = key.as_bytes().to_vec();
    let item = Encrypt {
        plaintext: plaintext.to_vec().into(),
        aad: aad.clone().into(),
        ..Encrypt::default()
    };
    let ciphertext = client.encrypt(key, &item).await.expect("encrypted").ciphertext.0;
    let [plaintext, _] = recorded_forms(plaintext);
    [
        key.to_owned(),
        recorded_forms(&ciphertext)[0].clone(),
        recorded_forms(&aad)[0].clone(),
        plaintext,
    ]
}

/// Fills the cluster with keys in several states, ciphertexts, API tokens and a disaster recovery
/// key, and rotates its KEK, CA and operator key. Returns a JSON description of this data, which
/// compatibility tests later check.
async fn populate(cluster: &DevCluster, program: &Path) -> Value {
    let client = cluster.client();
    let cli = |arguments: &[&str]| {
        let output = Command::new(program)
            .args(arguments)
            .env("STRONGROOM_ADDR", &cluster.nodes[0].address)
            .env("STRONGROOM_TOKEN", &cluster.token)
            .env("STRONGROOM_CACERT", &cluster.ca)
            .output();
        succeeded(output.expect("the process runs"))
    };
    let at_once = SettingsPatch {
        min_destruction_after: Patch::Set(Span::from_millis(0)),
        rewrap_rate: Patch::Set(4321),
        ..SettingsPatch::default()
    };
    client.update_settings(&at_once).await.expect("settings");
    let mut values = Vec::new();
    for number in 0..15 {
        let name = format!("key-{number}");
        create_key(&client, &name, number).await;
        for version in 0..=number % 3 {
            if version > 0 {
                client.rotate_key(&name).await.expect("rotated");
            }
            values.push(encrypt_sample(&client, &name, name.as_bytes()).await);
            values.push(encrypt_sample(&client, &name, b"").await);
        }
    }
    let after = |span| ScheduleDestruction { after: Some(span), ..ScheduleDestruction::default() };
    client.disable_key("key-1").await.expect("disabled");
    client.schedule_destruction("key-2", &after(Span::from_millis(0))).await.expect("scheduled");
    client
        .schedule_destruction("key-3", &after(Span::from_hours(24 * 300)))
        .await
        .expect("scheduled");
    client.disable_version("key-8", 1).await.expect("disabled");
    while client.key("key-2").await.expect("the key exists").state != KeyState::Destroyed {
        sleep(Duration::from_millis(50)).await;
    }

    let token = async |name: &str, role| {
        let body = CreateToken { name: name.into(), roles: vec![role], ..CreateToken::default() };
        client.create_token(&body).await.expect("a token")
    };
    let tokens = json!({
        "officer": token("officer", TokenRole::Officer).await.token,
        "user": token("user", TokenRole::User).await.token,
        "auditor": token("auditor", TokenRole::Auditor).await.token,
        "operator": token("operator", TokenRole::Operator).await.token,
    });
    let revoked = token("revoked", TokenRole::User).await;
    client.revoke_token(&revoked.id).await.expect("revoked");

    // Rotate the operator key, the KEK and the CA once each.
    let data_path = |name: &str| cluster.data().join(name).display().to_string();
    let operator = data_path("operator.pem");
    let second = data_path("second.pem");
    let change = data_path("change.json");
    let kit = data_path("beside/kit");
    fs::create_dir(data_path("beside")).expect("a folder");
    let public = cli(&["cluster", "operators", "public", "--operator-key", &second]);
    let prepare = ["cluster", "operators", "prepare", "--threshold", "1", "--out", &change];
    cli(&[&prepare[..], &["--operator", public.trim()]].concat());
    let sign = ["cluster", "operators", "sign", "--yes", "--change", &change, "--operator-key"];
    cli(&[&sign[..], &[&operator]].concat());
    cli(&[&sign[..], &[&second]].concat());
    cli(&["cluster", "operators", "rotate", "--change", &change]);
    fs::rename(&second, &operator).expect("the key is replaced");
    fs::remove_file(change).expect("it was written");
    cli(&["cluster", "rotate-kek", "--wait"]);
    cli(&["cluster", "rotate-ca", "--after", "24h"]);
    fs::write(&cluster.ca, cli(&["cluster", "ca"])).expect("written");
    let make = ["recovery-kit", "create", "--shares", "3", "--threshold", "2", "--out", &kit];
    cli(&[&make[..], &["--operator-key", &operator]].concat());

    // Create two join tokens: one that needs an operator's approval, and one pre-approved.
    let token = ["-o", "json", "cluster", "join-token", "--ttl", "24h"];
    let read = |text: &str| serde_json::from_str::<Value>(text).expect("JSON")["token"].clone();
    let join_token = read(&cli(&[&token[..], &["--name", "n4"]].concat()));
    let grant = ["--auto-approve", "--name", "n5", "--operator-key", &operator];
    let granted = read(&cli(&[&token[..], &grant].concat()));

    let get = async |path: &str| {
        client.call::<Value>(Request::get(path)).await.expect("the node responds").value
    };
    let mut keys = Vec::new();
    for key in client.all_keys(&ListKeys::default()).await.expect("keys") {
        keys.push(get(&format!("/v1/keys/{}", key.name)).await);
    }
    let status = client.cluster().await.expect("the node responds");
    json!({
        "values": values,
        "wrong_state": ["key-1", "key-2", "key-3"],
        "disabled_versions": [["key-8", 1]],
        "tokens": tokens,
        "revoked": revoked.token,
        "join_token": join_token,
        "granted": granted,
        "keys": keys,
        "settings": get("/v1/cluster/settings").await,
        "cluster": {
            "cluster_id": status.cluster_id,
            "lineage_id": status.lineage_id,
            "format": status.format,
        },
    })
}

/// Archives the stopped cluster's data directory, without logs and lock files.
fn pack(cluster: &DevCluster, out: &Path, name: &str) {
    chaos_tests::dev_cluster::pack(&cluster.data(), &out.join(format!("{name}.tar.xz")));
}

/// Writes the JSON file that describes what an archived cluster must contain, with one list item
/// per line. It includes the current time, to which tests set the clock when they restart that
/// cluster.
fn write(out: &Path, name: &str, expectations: &mut Value) {
    expectations["at"] = json!(Time::now());
    let fields = expectations.as_object().expect("an object").iter().map(|(field, value)| {
        let items = value.as_array().map(|items| {
            let items: Vec<_> = items.iter().map(|item| format!("  {item}")).collect();
            format!("[\n{}\n ]", items.join(",\n"))
        });
        format!(" \"{field}\": {}", items.unwrap_or_else(|| value.to_string()))
    });
    let text = format!("{{\n{}\n}}\n", fields.collect::<Vec<_>>().join(",\n"));
    fs::write(out.join(name), text).expect("written");
}
