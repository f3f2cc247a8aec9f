//! Tests how restoring a backup affects keys and the audit log, and what the `restore` command
//! prints about that.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use crypto::sign::OperatorKey;
use crypto::signed::{SignedStatement, TOMBSTONES};
use serde_json::{Value, json};
use wire::KeyState;

use super::exposed_keys::{assert_only_the_data_key_is_rotated, create_keys};
use crate::e2e::support::audit::{
    encrypt_times, eventually, run_cli, small_segments, start_with_encrypts,
};
use crate::e2e::support::until_status;

pub(crate) fn new_recipient(cluster: &DevCluster) -> String {
    run_cli(cluster, "backup keygen --out identity", 0).lines().next().unwrap().to_owned()
}

/// Replaces the only node with one restored from the file `backup`, and returns the command's output.
pub(crate) async fn restore(cluster: &mut DevCluster, options: &str) -> String {
    cluster.kill(0);
    cluster.await_exit(0).await;
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let config = cluster.nodes[0].config.display();
    let key = cluster.operator_key.display();
    let command = format!(
        "restore --config {config} --from backup --identity identity --operator-key {key} {options}"
    );
    let output = run_cli(cluster, command.trim_end(), 0);
    let response: Value =
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    cluster.token = response["token"].as_str().unwrap().into();
    cluster.restart(0).await;
    output
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_pinned_keys_and_later_compromises() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    create_keys(&cluster);
    run_cli(&cluster, "key create leaked", 0);
    run_cli(&cluster, &format!("backup --recipient {} --out backup", new_recipient(&cluster)), 0);
    run_cli(&cluster, "key compromise leaked --reason laptop", 0);
    let leaked = cluster.client().key("leaked").await.unwrap();
    let operator = cluster.operator_key.clone();
    run_cli(
        &cluster,
        &format!("backup tombstones --operator-key {} --out v2", operator.display()),
        0,
    );

    let list = cluster.client().tombstones().await.unwrap();
    let version_1 = json!({
        "index": list.index, "cluster_id": list.cluster_id, "lineage_id": list.lineage_id,
        "tombstones": [{"key_id": leaked.id, "state": "disabled"}],
    });
    let mut signed = SignedStatement::new(TOMBSTONES, version_1.to_string().into_bytes());
    signed.sign(&OperatorKey::from_pem(&fs::read_to_string(operator).unwrap()).unwrap());
    fs::write(cluster.folder().join("v1"), signed.to_text()).unwrap();
    assert!(restore(&mut cluster, "--tombstones v1").await.contains("mark them again"));
    assert_eq!(cluster.client().key("leaked").await.unwrap().state, KeyState::Disabled);

    assert!(!restore(&mut cluster, "--tombstones v2").await.contains("mark them again"));
    let restored = cluster.client().key("leaked").await.unwrap();
    assert_eq!((restored.state, restored.compromised), (KeyState::Compromised, leaked.compromised));
    assert!(run_cli(&cluster, "key enable leaked", 2).contains("compromised"));
    until_status(&cluster, "the rotation ends", Duration::from_mins(1), |status| {
        status.succession.as_ref().is_some_and(|it| it.rotated_at.is_some())
    })
    .await;
    assert_only_the_data_key_is_rotated(&cluster).await;
    assert_eq!(cluster.status().await.exposed_keys, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_archives_older_than_the_backup_are_partly_restored() {
    for (count, partial) in [(20, 0), (300, 256)] {
        let mut cluster = start_with_encrypts(&small_segments(1), count).await;
        run_cli(&cluster, "key create archived", 0);
        let recipient = new_recipient(&cluster);
        let backups = cluster.folder().join("backups");
        fs::create_dir(&backups).unwrap();
        let schedule = format!(
            "[backup]\ninterval = '1s'\nfolder = '{}'\nrecipients = ['{recipient}']\n",
            backups.display()
        );
        cluster.reconfigure(0, |config| config + &schedule).await;
        let archives = backups.join(format!("audit-{}", cluster.status().await.cluster_id));
        // Scheduled backups copy the audit log's segment files newest first, so all are copied once
        // the oldest one appears.
        let oldest = format!("audit-{:020}.{}", 0, if partial == 0 { "part.age" } else { "age" });
        eventually("the archives", async || archives.join(&oldest).exists()).await;
        cluster.reconfigure(0, |config| config.replace(&schedule, "")).await;
        encrypt_times(&cluster, 5).await;
        run_cli(&cluster, &format!("backup --recipient {recipient} --out backup"), 0);

        let output = restore(&mut cluster, "--audit backups").await;
        let saved =
            fs::read_to_string(cluster.nodes[0].data_dir.join("audit-unverified.jsonl")).unwrap();
        assert!(saved.contains("archived"), "{saved}");
        let first_missing = partial + saved.lines().count();
        assert!(
            output.contains(&format!("older than the backup: leaves {first_missing} to")),
            "{output}"
        );
        encrypt_times(&cluster, 1).await;
        let copies = async || cluster.client().audit().await.unwrap().copies;
        if partial > 0 {
            run_cli(&cluster, "audit export --jsonl restored --to 255", 0);
            // The restore left a gap in the audit log. The cluster reports zero complete copies of
            // the log until the segment file with the gap is pruned.
            assert_eq!(copies().await, 0);
            encrypt_times(&cluster, 256).await;
            run_cli(&cluster, "audit prune --before 512 --yes", 0);
        }
        assert!(run_cli(&cluster, "audit search --key k", 0).contains("released"));
        eventually("the log is complete", async || copies().await == 1).await;
    }
}
