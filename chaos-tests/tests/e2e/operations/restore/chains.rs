//! Tests the commands on a folder with full backups and increments.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{NodeFiles, output_text, run_within};
use serde_json::{Value, json};
use tokio::process::Command;
use wire::KeyState;

use super::LONG_TIMEOUT;
use super::side_effects::{new_recipient, restore};
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{TestCaller, statement, text};

/// Starts a node that backs up to the folder `backup`.
pub(super) async fn start(settings: &str) -> DevCluster {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = cluster.folder().join("backup");
    fs::create_dir(&folder).unwrap();
    let recipient = new_recipient(&cluster);
    let section = format!(
        "\n[backup]\nfolder = '{}'\nrecipients = ['{recipient}']\n{settings}\n",
        folder.display()
    );
    cluster.reconfigure(0, |config| config + &section).await;
    await_stored(&cluster).await;
    cluster
}

/// Waits until every change is stored, and returns the time up to which the backup is complete.
pub(super) async fn await_stored(cluster: &DevCluster) -> wire::Time {
    let status = async || cluster.status().await.backups?.continuous;
    eventually("the backup", async || {
        status().await.is_some_and(|status| status.lag_seconds == 0 && status.complete_at.is_some())
    })
    .await;
    status().await.unwrap().complete_at.unwrap()
}

pub(super) fn verify(cluster: &DevCluster, options: &str) -> Value {
    let output =
        run_cli(cluster, &format!("-o json backup verify --identity identity {options}"), 0);
    serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap()
}

/// Returns the names of the full backups and of the subfolders with increments.
pub(super) fn names(folder: &Path) -> BTreeSet<String> {
    let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
    names
        .map(|name| name.into_string().unwrap())
        .filter(|name| name.starts_with("strongroom-"))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_restores_the_newest_keys_and_revocations() {
    let mut cluster = start("interval = '1h'").await;
    let root = TestCaller::root(&cluster);
    for name in ["orders", "leaked"] {
        root.key("default", json!({"name": name})).await;
    }
    let revoked = root.token("default", &["user"]).await;
    let machine = root.machine("default", "job").await;
    let binding = root.bind("default", &machine, "officer").await.ok();
    let before = await_stored(&cluster).await;

    root.call("POST /v1/keys/orders/rotate").await.ok();
    root.call("POST /v1/keys/orders/versions/1/disable").await.ok();
    root.call("POST /v1/keys/leaked/disable").await.ok();
    root.call(&format!("DELETE /v1/tokens/{}", revoked.id())).await.assert_code("ok");
    root.call(&format!("DELETE /v1/bindings/{}", text(&binding["id"]))).await.assert_code("ok");
    root.put_policy("default", "ban", &statement("forbid", &machine, "encrypt", "")).await.ok();
    let ciphertext = root.encrypt("default", "orders").await.ok()["ciphertext"].clone();
    await_stored(&cluster).await;

    let earlier = verify(&cluster, &format!("backup --until {before}"));
    let omitted = earlier["omitted_revocations"].to_string();
    for subject in
        ["default/leaked", "default/orders version 1", revoked.id(), &machine, "policy ban"]
    {
        assert!(omitted.contains(subject), "{subject}: {omitted}");
    }
    let drill = "backup drill backup --identity identity --share none --record --accept-incomplete";
    assert!(run_cli(&cluster, drill, 1).contains("--record cannot be used"));
    let alone = verify(&cluster, &format!("backup/{}", text(&earlier["full_backup"])));
    assert_eq!((&alone["keys"], &earlier["keys"]), (&json!(0), &json!(2)));
    let line = format!("backup verify backup/{} -i identity", text(&earlier["full_backup"]));
    assert!(run_cli(&cluster, &line, 0).contains("stored beside it: name backup to include"));

    let printed = restore(&mut cluster, "--suspend-credentials").await;
    assert!(printed.contains("complete up to") && !printed.contains("--tombstones"), "{printed}");
    let root = TestCaller::root(&cluster);
    root.send("POST /v1/keys/orders/decrypt", json!({"ciphertext": ciphertext})).await.ok();
    assert_eq!(cluster.client().key("leaked").await.unwrap().state, KeyState::Disabled);
    assert!(!root.call("GET /v1/tokens").await.ok().to_string().contains(revoked.id()));
    assert!(!root.call("GET /v1/bindings").await.ok().to_string().contains(&machine));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_leaves_the_backups_of_other_clusters() {
    for continuous in [true, false] {
        let mut cluster = start("interval = '1s'\nkeep = 1\ncontinuous = true").await;
        let setting = format!("continuous = {continuous}");
        let folder = cluster.folder().join("backup");
        cluster.reconfigure(0, |config| config.replace("continuous = true", &setting)).await;
        let await_replacement = async |others: &BTreeSet<String>| {
            eventually("a backup", async || !names(&folder).is_subset(others)).await;
            let own = &names(&folder) - others;
            eventually("its deletion", async || names(&folder).is_disjoint(&own)).await;
        };
        await_replacement(&BTreeSet::new()).await;
        let old = cluster.status().await.cluster_id;
        cluster.pause(0);
        let inherited = names(&folder);
        let state = verify(&cluster, "backup")["state_digest"].clone();

        restore(&mut cluster, "").await;
        await_replacement(&inherited).await;
        assert!(inherited.is_subset(&names(&folder)), "{setting}");
        let findings = cluster.client().findings().await.unwrap().findings;
        assert!(findings.iter().any(|finding| finding.id == "foreign_backups"), "{findings:?}");
        let new = cluster.status().await.cluster_id;
        cluster.kill(0);
        cluster.await_exit(0).await;
        let printed = run_cli(&cluster, "backup verify backup --identity identity", 1);
        assert!([&old, &new, "--cluster"].iter().all(|part| printed.contains(*part)), "{printed}");
        assert_eq!(verify(&cluster, &format!("backup --cluster {old}"))["state_digest"], state);
        let line = format!("backup verify backup -i identity --cluster {new} --until 2020-01-01");
        assert!(run_cli(&cluster, &line, 1).contains(&old), "the predecessor has earlier backups");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_finds_a_missing_end_and_the_cluster_starts_a_new_chain() {
    let cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("backup");
    let key = cluster.operator_key.display();
    let kit =
        format!("recovery-kit create --threshold 1 --shares 1 --out kit --operator-key {key}");
    run_cli(&cluster, &kit, 0);
    let list = |folder: &Path| {
        let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        files.collect::<BTreeSet<_>>()
    };
    let share = list(&cluster.folder().join("kit")).pop_first().unwrap();
    let drill = format!("backup drill ./backup -i identity --share {} --record", share.display());
    await_stored(&cluster).await;
    let chain = folder.join(names(&folder).iter().rfind(|name| !name.contains('.')).unwrap());
    let kept = list(&chain);
    run_cli(&cluster, "key create orders", 0);
    await_stored(&cluster).await;
    for file in list(&chain).difference(&kept) {
        fs::remove_file(file).unwrap();
    }

    // A chain from the same second as the drill counts as its replacement.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let before = names(&folder).len();
    let printed = run_cli(&cluster, &drill, 2);
    assert!(printed.contains("but the cluster has stored those up to"), "{printed}");
    eventually("a new chain", async || names(&folder).len() >= before + 2).await;
    assert_eq!(verify(&cluster, "backup")["keys"], 1);
    run_cli(&cluster, &drill, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_spare_hsm_restores_alone_and_a_kit_change_reports_a_stalled_backup() {
    let mut cluster = start("interval = '1h'").await;
    let spare = NodeFiles::create(&cluster.folder().join("spare"), "spare", Hsm::Embedded);
    let config = spare.config.display().to_string();
    let public = run_cli(&cluster, &format!("hsm enrolment-key --config {config}"), 0);
    fs::write(cluster.folder().join("spki.pem"), public).unwrap();
    let operator = format!("--operator-key {}", cluster.operator_key.display());
    let line = format!("recovery-kit create --public-key spki.pem --name spare {operator}");
    assert!(run_cli(&cluster, &line, 0).contains("opens the continuous backup from now on"));
    let root = TestCaller::root(&cluster);
    root.key("default", json!({"name": "orders"})).await;
    let ciphertext = root.encrypt("default", "orders").await.ok()["ciphertext"].clone();
    await_stored(&cluster).await;

    fs::rename(cluster.folder().join("backup"), cluster.folder().join("saved")).unwrap();
    let line = format!("recovery-kit create --out kit {operator}");
    assert!(run_cli(&cluster, &line, 0).contains("the kit does not open it yet"));
    let kits = cluster.client().recovery_kits().await.unwrap();
    let id = &kits.iter().find(|kit| kit.name == "spare").unwrap().id;
    assert!(
        run_cli(&cluster, &format!("recovery-kit drop {id} --yes"), 0).contains("Keep its shares")
    );
    cluster.kill(0);

    let line = format!("restore --config {config} --from saved --identity identity {operator}");
    let output = run_cli(&cluster, &line, 0);
    assert!(output.contains("the recovery kit spare is this node's own HSM now"), "{output}");
    let restored: Value =
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    let builder = client::Client::builder([spare.listen_addresses[0].to_string()]);
    let client =
        builder.ca_file(&cluster.ca).unwrap().token(text(&restored["token"])).build().unwrap();
    let _node = spare.start();
    eventually("the restored node serves", async || client.cluster().await.is_ok()).await;
    let request = serde_json::from_value(json!({"ciphertext": ciphertext})).unwrap();
    client.decrypt("orders", &request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manual_gets_data_back_after_a_destruction() {
    let cluster = start("interval = '1h'").await;
    let folder = cluster.folder().join("workstation");
    fs::create_dir(&folder).unwrap();
    fs::copy(&cluster.operator_key, folder.join("operator.pem")).unwrap();
    fs::copy(cluster.folder().join("identity"), folder.join("backup.key")).unwrap();
    fs::write(cluster.folder().join("order"), "order 17").unwrap();
    for command in [
        "recovery-kit create --threshold 2 --shares 3 --out workstation/kit --operator-key workstation/operator.pem",
        "key create orders",
        "encrypt --key orders order --out workstation/order.sealed",
    ] {
        run_cli(&cluster, command, 0);
    }
    let root = TestCaller::root(&cluster);
    root.send("PATCH /v1/cluster/settings", json!({"min_destruction_after": "0s"})).await.ok();
    root.send("POST /v1/keys/orders/schedule-destruction", json!({"after": "5s"})).await.ok();
    let before = await_stored(&cluster).await;
    let state = async || cluster.client().key("orders").await.unwrap().state;
    eventually("the destruction", async || state().await == KeyState::Destroyed).await;
    await_stored(&cluster).await;

    let page = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../docs/operating/key-recovery.md"
    ))
    .unwrap();
    let blocks = page.split("```sh").skip(1).map(|block| block.split_once("```").unwrap().0);
    let blocks: Vec<_> = blocks.collect();
    // The temporary cluster comes first, and must leave production as it was.
    let is_unchanged = "\nstrongroom key show orders | grep destroyed";
    let mut script = [&blocks[1..].concat(), is_unchanged, blocks[0]].concat();
    let free = NodeFiles::create(&cluster.folder().join("ports"), "ports", Hsm::Embedded);
    for (port, address) in (9443..).zip(&free.listen_addresses) {
        script = script.replace(&format!("127.0.0.1:{port}"), &address.to_string());
    }
    let path =
        format!("{}:{}", binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.arg("-ec").arg(format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT{script}"));
    shell.current_dir(&folder).env("PATH", path).env("BACKUPS", "../backup");
    shell.env("BEFORE", before.to_string()).env("STRONGROOM_ADDR", &cluster.nodes[0].address);
    shell.env("STRONGROOM_TOKEN", &cluster.token).env("STRONGROOM_CACERT", &cluster.ca);
    let output = run_within(LONG_TIMEOUT, &mut shell).await;
    let printed = output_text(&output);
    assert!(output.status.success(), "{printed}");
    assert!(
        printed.contains("omits a later revocation: key default/orders: destroyed"),
        "{printed}"
    );
    for file in ["order", "order-2"] {
        let decrypted = run_cli(&cluster, &format!("decrypt workstation/{file}.sealed"), 0);
        assert!(decrypted.starts_with("order 17"), "{decrypted}");
    }
}
