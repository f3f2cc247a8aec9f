//! Tests that the audit log survives the loss of every node.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::DevCluster;
use serde_json::Value;
use wire::{Bytes64, CreateKey, Decrypt, Encrypt};

use super::side_effects::new_recipient;
use crate::e2e::support::audit::{
    each_entry, encrypt_times, eventually, eventually_within, run_cli, small_segments,
    start_with_encrypts,
};

/// Gives a node a `[backup]` section with a new or existing `folder`, and restarts it.
async fn back_up(cluster: &mut DevCluster, node: usize, folder: &str, options: &str) {
    set_destination(cluster, node, folder, options);
    cluster.reconfigure(node, |config| config).await;
}

fn set_destination(cluster: &DevCluster, node: usize, folder: &str, options: &str) {
    let recipient = cluster.folder().join("recipient");
    if !recipient.exists() {
        fs::write(&recipient, new_recipient(cluster)).unwrap();
    }
    let folder = cluster.folder().join(folder);
    fs::create_dir_all(&folder).unwrap();
    let config = fs::read_to_string(&cluster.nodes[node].config).unwrap();
    let config = format!(
        "{}[backup]\ninterval = '1h'\nfolder = '{}'\nrecipients = ['{}']\n{options}\n",
        config.split("[backup]").next().unwrap(),
        folder.display(),
        fs::read_to_string(recipient).unwrap()
    );
    fs::write(&cluster.nodes[node].config, config).unwrap();
}

async fn archive_of(cluster: &DevCluster, folder: &str) -> PathBuf {
    cluster.folder().join(folder).join(format!("audit-{}", cluster.status().await.cluster_id))
}

fn files(archive: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(archive).into_iter().flatten().flatten();
    let read = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok().filter(|name| !name.starts_with('.'))?;
        Some((name, fs::read(entry.path()).ok()?))
    };
    entries.filter_map(read).collect()
}

/// Returns the number of records up to the end of the archive's newest part.
fn archived(archive: &Path) -> u64 {
    let end = |name: &String| name.strip_prefix("audit-part-")?[..20].parse().ok();
    files(archive).keys().filter_map(end).max().unwrap_or(0)
}

async fn await_archived(archive: &Path, leaf: u64) {
    let limit = Duration::from_secs(70);
    eventually_within(limit, "the record is archived", async || archived(archive) > leaf).await;
}

async fn records(cluster: &DevCluster) -> BTreeMap<u64, Vec<u8>> {
    let mut all = BTreeMap::new();
    each_entry(&cluster.client(), |entry| drop(all.insert(entry.leaf, entry.bytes.0))).await;
    all
}

async fn assert_has(cluster: &DevCluster, expected: &BTreeMap<u64, Vec<u8>>) {
    let found = records(cluster).await;
    let lost = expected.iter().find(|(leaf, bytes)| found.get(leaf) != Some(bytes));
    assert_eq!(lost.map(|(leaf, _)| leaf), None, "this record is lost");
    run_cli(cluster, "audit export --jsonl all --force", 0);
    run_cli(cluster, "audit verify all --whole", 0);
}

async fn lose_node(cluster: &mut DevCluster) {
    cluster.kill(0);
    cluster.await_exit(0).await;
}

/// Restores the stopped node from nothing, and returns the command's output.
fn restore(cluster: &mut DevCluster, options: &str) -> String {
    fs::remove_dir_all(&cluster.nodes[0].data_dir).unwrap();
    let config = cluster.nodes[0].config.display();
    let key = cluster.operator_key.display();
    let line =
        format!("restore --config {config} --identity identity --operator-key {key} {options}");
    let output = run_cli(cluster, &line, 0);
    let report: Value =
        serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap();
    cluster.token = report["token"].as_str().unwrap().into();
    output
}

/// Creates a key, waits until `folder` has it, and returns its name encrypted under it.
async fn use_new_key(cluster: &DevCluster, name: &str, folder: &str) -> Bytes64 {
    let client = cluster.client();
    client.create_key(&CreateKey { name: name.into(), ..CreateKey::default() }).await.unwrap();
    let request = Encrypt { plaintext: name.as_bytes().to_vec().into(), ..Encrypt::default() };
    let ciphertext = client.encrypt(name, &request).await.unwrap().ciphertext;
    let id = cluster.status().await.cluster_id;
    let keys = client.keys(&wire::ListKeys::default()).await.unwrap().keys.len();
    let verify =
        ["backup", "verify", folder, "--identity", "identity", "--cluster", &id, "-o", "json"];
    eventually("the key is backed up", async || {
        let output =
            cluster.cli_command(&verify).current_dir(cluster.folder()).output().await.unwrap();
        serde_json::from_slice::<Value>(&output.stdout).is_ok_and(|report| report["keys"] == keys)
    })
    .await;
    ciphertext
}

async fn doctor(cluster: &DevCluster) -> String {
    String::from_utf8(cluster.run_cli(&["doctor", "-o", "json"]).await.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_disasters_in_a_row_lose_no_ciphertext_and_no_audit_record() {
    for second_folder in ["first", "second"] {
        let mut cluster = start_with_encrypts(&small_segments(1), 300).await;
        back_up(&mut cluster, 0, "first", "").await;
        let mut ciphertexts = Vec::new();
        let mut expected = BTreeMap::new();
        for (key, folder) in [("orders", "first"), ("cards", second_folder)] {
            let id = cluster.status().await.cluster_id;
            let archive = archive_of(&cluster, folder).await;
            ciphertexts.push((key, use_new_key(&cluster, key, folder).await));
            // These are newer than the last increment's tree head, and complete a segment.
            encrypt_times(&cluster, 300).await;
            expected.extend(records(&cluster).await);
            await_archived(&archive, *expected.keys().last().unwrap()).await;
            lose_node(&mut cluster).await;

            set_destination(&cluster, 0, second_folder, "");
            let output = restore(&mut cluster, &format!("--from {folder} --cluster {id}"));
            assert!(!output.contains("gap") && !output.contains("skipped"), "{output}");
            cluster.restart(0).await;
            assert_has(&cluster, &expected).await;
        }
        for (key, ciphertext) in ciphertexts {
            let request = Decrypt { ciphertext, ..Decrypt::default() };
            let decrypted = cluster.client().decrypt(key, &request).await.unwrap();
            assert!(decrypted.plaintext.expose(|bytes| bytes == key.as_bytes()));
            assert!(
                run_cli(&cluster, &format!("audit search --key {key}"), 0).contains("released")
            );
        }
        run_cli(&cluster, "audit show 12 --proof", 0);
        run_cli(&cluster, "audit export --tiles tiles", 0);
        run_cli(&cluster, "audit verify tiles --whole", 0);
        run_cli(&cluster, "report --out report", 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_that_ends_before_the_state_is_imported_with_placeholders() {
    let mut cluster = start_with_encrypts(&small_segments(1), 300).await;
    back_up(&mut cluster, 0, "backups", "").await;
    run_cli(&cluster, "audit sinks add local --kind file --path audit.jsonl", 0);
    fs::write(
        cluster.folder().join("earlier"),
        cluster.client().cosigned_checkpoint().await.unwrap(),
    )
    .unwrap();
    let archive = archive_of(&cluster, "backups").await;
    let expected = records(&cluster).await;
    await_archived(&archive, *expected.keys().last().unwrap()).await;
    assert!(!doctor(&cluster).await.contains("no_audit_sink"));

    back_up(&mut cluster, 0, "backups", "audit = false").await;
    let before = files(&archive);
    assert!(doctor(&cluster).await.contains("would be lost with the nodes"));
    let unarchived = encrypt_times(&cluster, 300).await;
    use_new_key(&cluster, "late", "backups").await;
    cluster.terminate(0);
    cluster.await_exit(0).await;
    assert!(files(&archive) == before, "`audit = false` must write nothing");

    let output = restore(&mut cluster, "--from backups");
    assert!(output.contains(&format!("so the records {} to", archived(&archive))), "{output}");
    cluster.restart(0).await;
    assert_has(&cluster, &expected).await;
    let verified = run_cli(&cluster, "audit verify all --checkpoint earlier", 0);
    assert!(verified.contains("but a restore lost the content of"), "{verified}");
    assert!(run_cli(&cluster, &format!("audit show {unarchived}"), 0).contains("not_archived"));
    let search = run_cli(&cluster, "audit search --key late", 0);
    assert!(search.contains("may be incomplete"), "{search}");
    run_cli(&cluster, "report --out report", 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_after_the_last_backup_are_imported_and_bad_files_only_warn() {
    let mut cluster = start_with_encrypts(&small_segments(1), 300).await;
    back_up(&mut cluster, 0, "backups", "continuous = false").await;
    let archive = archive_of(&cluster, "backups").await;
    let backup = || files(archive.parent().unwrap()).into_keys().next();
    eventually("a full backup", async || backup().is_some() && archived(&archive) > 0).await;
    encrypt_times(&cluster, 600).await;
    let expected = records(&cluster).await;
    await_archived(&archive, *expected.keys().last().unwrap()).await;
    lose_node(&mut cluster).await;
    set_destination(&cluster, 0, "elsewhere", "");
    let from = format!("--from backups/{}", backup().unwrap());

    let output = restore(&mut cluster, &format!("{from} --no-audit"));
    assert!(output.contains("without its earlier records"), "{output}");

    // Each of these names promises more records than the real files have.
    let fake =
        |end: u64| archive.join(format!("audit-part-{end:020}-{:020}-{:08}-{:016}.age", 768, 0, 0));
    assert!(Command::new("mkfifo").arg(fake(1020)).status().unwrap().success());
    fs::create_dir(fake(1021)).unwrap();
    fs::File::create(fake(1022)).unwrap().set_len(8 << 30).unwrap();
    fs::copy(archive.join(format!("audit-{:020}.age", 0)), fake(1023)).unwrap();
    fs::write(fake(1024), "junk").unwrap();
    let output = restore(&mut cluster, &from);
    assert_eq!(output.matches("warning: the audit import skipped").count(), 5, "{output}");
    cluster.restart(0).await;
    assert_has(&cluster, &expected).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_node_archives_for_one_that_cannot_and_the_failure_shows() {
    let mut cluster = start_with_encrypts(&small_segments(3), 1).await;
    let broken = archive_of(&cluster, "own").await;
    let shared = archive_of(&cluster, "shared").await;
    for (node, folder) in [(1, "shared"), (2, "shared"), (0, "own")] {
        set_destination(&cluster, node, folder, "continuous = false");
        fs::create_dir_all(broken.parent().unwrap()).unwrap();
        fs::write(&broken, "a file is in the way").unwrap();
        cluster.reconfigure(node, |config| config).await;
    }
    cluster.make_leader(0).await;
    let leaf = encrypt_times(&cluster, 1).await;
    let is_reported =
        async || doctor(&cluster).await.contains("n1 reports a warning. `backup.audit`");
    eventually("the failure shows", is_reported).await;
    await_archived(&shared, leaf).await;
    fs::remove_file(&broken).unwrap();
    await_archived(&broken, leaf).await;
    eventually("the failure is gone", async || !is_reported().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_or_unreadable_archive_is_written_again_and_a_stop_stores_the_end() {
    let mut cluster = start_with_encrypts(&small_segments(1), 300).await;
    back_up(&mut cluster, 0, "backups", "").await;
    let archive = archive_of(&cluster, "backups").await;
    await_archived(&archive, 300).await;
    fs::remove_dir_all(&archive).unwrap();
    await_archived(&archive, encrypt_times(&cluster, 1).await).await;
    let before = files(&archive);
    assert!(before.contains_key(&format!("audit-{:020}.age", 0)), "{:?}", before.keys());

    for file in ["identity", "recipient"] {
        fs::remove_file(cluster.folder().join(file)).unwrap();
    }
    back_up(&mut cluster, 0, "backups", "").await;
    use_new_key(&cluster, "later", "backups").await;
    await_archived(&archive, encrypt_times(&cluster, 1).await).await;
    encrypt_times(&cluster, 1).await;
    let expected = records(&cluster).await;
    cluster.terminate(0);
    cluster.await_exit(0).await;
    let after = files(&archive);
    assert!(before.iter().all(|(name, bytes)| after.get(name) == Some(bytes)), "a file changed");

    restore(&mut cluster, "--from backups");
    cluster.restart(0).await;
    assert_has(&cluster, &expected).await;
}
