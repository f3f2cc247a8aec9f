//! The destruction certificate: what it says about the nodes is compared with the bytes in their files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use memchr::memmem;
use serde_json::{Value, json};
use wire::KeyState;

use crate::e2e::approvals::Team;
use crate::e2e::operations::restore::side_effects::new_recipient;
use crate::e2e::support::audit::{eventually, run_cli};

const VERIFY: &str = "report verify out --operators operators.pem";

/// Makes and verifies a certificate.
fn certify(cluster: &DevCluster, arguments: &str) -> Value {
    run_cli(cluster, &format!("key erasure {arguments} --out out --force"), 0);
    let operators = run_cli(cluster, "cluster operators", 0);
    fs::write(cluster.folder().join("operators.pem"), operators).unwrap();
    run_cli(cluster, VERIFY, 0);
    let json = fs::read(cluster.folder().join("out/erasure.json")).unwrap();
    serde_json::from_slice::<Value>(&json).unwrap()["report"].take()
}

fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

/// Reads all files below `path`, except those that a node deletes meanwhile.
fn visit_files(path: &Path, visit: &mut dyn FnMut(&Path, &[u8])) {
    if let Ok(entries) = fs::read_dir(path) {
        entries.flatten().for_each(|entry| visit_files(&entry.path(), visit));
    } else if path.is_file() {
        match fs::read(path) {
            Ok(bytes) => visit(path, &bytes),
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::NotFound),
        }
    }
}

/// Reads the wrapped material of a key's enabled versions from the leader's snapshots.
async fn wrapped_versions(cluster: &DevCluster, name: &str) -> BTreeSet<Vec<u8>> {
    /// A version's record starts with its format, number, time, state, KEK epoch and material.
    type VersionRecord = (u8, u32, u64, u32, u32, Vec<u8>);
    run_cli(cluster, "cluster snapshot", 0);
    let id = hex::decode(cluster.client().key(name).await.unwrap().id).unwrap();
    // A version's storage key has 21 bytes: table 3, the key's id and the version's number.
    let prefix = [&[21, 3], &id[..]].concat();
    let mut all = BTreeSet::new();
    for node in &cluster.nodes {
        visit_files(&node.data_dir.join("replica/snapshots"), &mut |path, bytes| {
            let is_snapshot = path.extension().is_some_and(|extension| extension == "snapshot");
            for start in memmem::find_iter(bytes, &prefix).filter(|_| is_snapshot) {
                let (_, value): (&[u8], &[u8]) = postcard::from_bytes(&bytes[start..]).unwrap();
                all.insert(postcard::from_bytes::<VersionRecord>(value).unwrap().5);
            }
        });
    }
    all
}

/// Lists a node's files that contain the end of any of the wrapped versions.
fn files_with(cluster: &DevCluster, node: usize, wrapped: &BTreeSet<Vec<u8>>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    visit_files(&cluster.nodes[node].data_dir, &mut |path, bytes| {
        if wrapped.iter().any(|blob| memmem::find(bytes, &blob[blob.len() - 32..]).is_some()) {
            found.push(path.to_owned());
        }
    });
    found
}

async fn await_destruction(cluster: &DevCluster, name: &str) {
    let client = cluster.client();
    eventually("the key is destroyed", async || {
        client.key(name).await.unwrap().state == KeyState::Destroyed
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clean_nodes_have_no_wrapped_copy_in_any_file() {
    let options = ClusterOptions { arbiter: Some("n2"), ..ClusterOptions::three_nodes() };
    let mut cluster = DevCluster::bootstrap(&options).await;
    cluster.make_leader(2).await;
    let client = cluster.client();
    cluster.permit_export(&cluster.token).await;
    for line in [
        "cluster settings --min-destruction-after 1s",
        "key create kept",
        "key create gone --exportable",
        "key rotate gone",
        // These leave stored command results that describe a version.
        "key disable gone --version 1",
        "key enable gone --version 1",
        "key backup gone --out gone.key",
    ] {
        run_cli(&cluster, line, 0);
    }
    let mut wrapped = wrapped_versions(&cluster, "gone").await;
    let epoch = cluster.status().await.kek.epoch;
    client.rotate_kek().await.unwrap();
    eventually("all keys are rewrapped", async || {
        let kek = cluster.status().await.kek;
        kek.epoch > epoch && kek.rewrapped == kek.total
    })
    .await;
    wrapped.extend(wrapped_versions(&cluster, "gone").await);
    assert_eq!(wrapped.len(), 4, "two versions under two KEKs");

    // A clean stop writes the key to sled.
    cluster.terminate(0);
    cluster.await_exit(0).await;
    let quarantine = cluster.nodes[2].data_dir.join("replica/quarantine");
    fs::create_dir_all(quarantine.join("state-1-gen-000001")).unwrap();
    let temporary = cluster.nodes[0].data_dir.join("replica/snapshots/aside-9.tmp");
    for path in
        [quarantine.join("state-1-gen-000001/db"), quarantine.join("1-1.snapshot"), temporary]
    {
        fs::write(path, wrapped.first().unwrap()).unwrap();
    }
    run_cli(&cluster, "key destroy gone --after 1s", 0);
    await_destruction(&cluster, "gone").await;
    for (node, places) in
        [&["log", "state"][..], &["log"], &["log", "snapshots", "quarantine"]].iter().enumerate()
    {
        let files = files_with(&cluster, node, &wrapped);
        for place in *places {
            let place = cluster.nodes[node].data_dir.join("replica").join(place);
            assert!(files.iter().any(|file| file.starts_with(&place)), "{place:?}: {files:?}");
        }
    }

    let certificate = certify(&cluster, "gone --purge");
    assert_eq!(column(&certificate["nodes"], "state"), ["never_confirmed", "clean", "clean"]);
    assert_eq!(certificate["nodes_clean"], false);
    assert_eq!(column(&certificate["records"]["exports"], "action"), ["back_up_key"]);
    assert_eq!(client.key("gone").await.unwrap().remains.unwrap().unknown, [1]);

    cluster.restart(0).await;
    eventually("the stopped member confirms by itself", async || {
        let remains = client.key("gone").await.unwrap().remains.unwrap();
        remains.unknown.is_empty() && remains.kept_by.is_empty()
    })
    .await;
    // A rejected restore must not put the key into the log again.
    assert!(run_cli(&cluster, "key restore gone.key", 2).contains("destroyed"));
    let certificate = certify(&cluster, "gone");
    assert_eq!(certificate["nodes_clean"], true);
    assert_eq!(column(&certificate["records"]["purges"], "action"), ["record_purge"; 3]);
    for node in 0..3 {
        assert_eq!(files_with(&cluster, node, &wrapped), [] as [PathBuf; 0]);
    }

    cluster.kill(2);
    cluster.await_exit(2).await;
    cluster.restart(2).await;
    run_cli(&cluster, "encrypt --key kept gone.key --out encrypted", 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_certificate_names_people_and_backups_and_detects_edits() {
    let mut team = Team::start(1).await;
    let cluster = &team.cluster;
    let recipient = new_recipient(cluster);
    let back_up = |file: &str| run_cli(cluster, &format!("backup -r {recipient} --out {file}"), 0);
    run_cli(cluster, "cluster settings --min-destruction-after 1s", 0);
    back_up("before");
    run_cli(cluster, "key create gone", 0);
    back_up("during");
    run_cli(cluster, "approval-rule put two --operation schedule_key_destruction --approvals 1", 0);
    team.approved(
        "POST /v1/keys/gone/schedule-destruction?reason=%3Cb%3Eticket",
        json!({"after": "1s"}),
    )
    .await
    .ok();
    await_destruction(cluster, "gone").await;
    back_up("after");

    let first = certify(cluster, "gone");
    let name = |principal: &Value| &first["names"][principal.as_str().unwrap()];
    assert_eq!(name(&first["request"]["by"]), "ann");
    assert_eq!(name(&first["request"]["approvers"][0]), "bob");
    assert_eq!(first["request"]["reason"], "<b>ticket");
    assert_eq!(column(&first["records"]["approval"], "action"), ["request_approval", "approve"]);
    assert_eq!(column(&first["backups"], "file"), ["during"]);
    assert_eq!(first["log_covers_key"], true);
    // A valid report in the same directory must not hide an edit.
    run_cli(cluster, "report --out out", 0);
    for (file, from, to) in [
        ("erasure.json", r#""nodes_clean":false"#, r#""nodes_clean":true"#),
        ("erasure.html", "&lt;b&gt;ticket", "another reason"),
    ] {
        let path = cluster.folder().join("out").join(file);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace(from, to)).unwrap();
        assert!(run_cli(cluster, VERIFY, 1).contains(&format!("{file} was changed")));
        fs::write(&path, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
        run_cli(cluster, VERIFY, 0);
    }

    let id = first["key"]["id"].as_str().unwrap();
    let leaf = &first["records"]["destruction"][0]["leaf"];
    team.approved("DELETE /v1/approval-rules/two", Value::Null).await.ok();
    run_cli(cluster, "key release-name gone", 0);
    run_cli(cluster, "key create gone", 0);
    assert!(run_cli(cluster, "key erasure gone --out new", 2).contains(&format!("deleted-{id}")));
    run_cli(cluster, &format!("audit prune --before {leaf} --yes"), 0);
    let pruned = certify(cluster, id);
    assert_eq!(pruned["request"]["by"], first["request"]["by"]);
    assert_eq!(pruned["request"]["approvers"], Value::Null);
    assert_eq!(pruned["log_covers_key"], false);
    assert_eq!(column(&pruned["backups"], "file"), ["before", "during"]);

    restore_keeps_the_time(&mut team.cluster, &first["key"]["destroyed_at"]).await;
}

async fn restore_keeps_the_time(cluster: &mut DevCluster, destroyed_at: &Value) {
    let signed = format!("--operator-key {}", cluster.operator_key.display());
    run_cli(cluster, &format!("backup tombstones {signed} --out tombstones"), 0);
    cluster.kill(0);
    cluster.await_exit(0).await;
    let node = &cluster.nodes[0];
    fs::remove_dir_all(&node.data_dir).unwrap();
    let restore = format!(
        "restore --config {} {signed} --from during --identity identity --tombstones tombstones -o json",
        node.config.display()
    );
    let printed = run_cli(cluster, &restore, 0);
    let restored: Value =
        serde_json::Deserializer::from_str(&printed).into_iter().next().unwrap().unwrap();
    cluster.token = restored["token"].as_str().unwrap().into();
    let old_replica = node.data_dir.join("replica.before-node-1");
    fs::create_dir(&old_replica).unwrap();
    cluster.restart(0).await;

    let certificate = certify(cluster, "gone --purge");
    assert_eq!(certificate["key"]["destroyed_at"], *destroyed_at);
    // Without the audit log, it is not known whether the first backup is older than the key.
    assert_eq!(column(&certificate["backups"], "kind"), ["download", "restored"]);
    assert_eq!(column(&certificate["backups"], "certain"), [false, true]);
    assert_eq!(column(&certificate["earlier_clusters"], "id").len(), 1);
    assert_eq!(column(&certificate["nodes"], "state"), ["old_data"]);
    fs::remove_dir(old_replica).unwrap();
    eventually("the node confirms without its old replica", async || {
        cluster.status().await.last_destruction.unwrap().remains.kept_by.is_empty()
    })
    .await;
}
