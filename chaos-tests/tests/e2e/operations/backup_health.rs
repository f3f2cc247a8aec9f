//! Tests that scheduled backups notice wrong clocks, lost files and broken destinations, say so, and
//! resume.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use chaos_tests::tools;
use serde_json::Value;
use wire::{BackupStatus, CreateKey};

use super::restore::side_effects::new_recipient;
use crate::e2e::support::audit::{eventually, run_cli};

const PREFIX: &str = "kms";
const YEAR_SECONDS: u64 = 365 * 24 * 3_600;

/// Starts a cluster with a recovery kit.
pub(super) async fn start(nodes: usize) -> DevCluster {
    let cluster = DevCluster::start(&ClusterOptions { nodes, ..ClusterOptions::default() }).await;
    let key = cluster.operator_key.display();
    let create =
        format!("recovery-kit create --shares 2 --threshold 2 --out kit --operator-key {key}");
    run_cli(&cluster, &create, 0);
    cluster
}

/// Gives all nodes the folder `backup`, and returns its path.
pub(super) async fn back_up_to_folder(cluster: &mut DevCluster) -> PathBuf {
    let folder = cluster.folder().join("backup");
    fs::create_dir(&folder).unwrap();
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}'\nrecipients = ['{}']\n",
        folder.display(),
        new_recipient(cluster)
    );
    for node in 0..cluster.nodes.len() {
        cluster.reconfigure(node, |config| config + &section).await;
    }
    let client = cluster.client();
    eventually("the default", async || client.settings().await.unwrap().backup_before_use).await;
    folder
}

async fn require_backup_before_use(cluster: &DevCluster) {
    let line = ["cluster", "settings", "--backup-before-use", "true"];
    eventually("the setting", async || cluster.run_cli(&line).await.status.success()).await;
}

async fn status(cluster: &DevCluster) -> BackupStatus {
    cluster.status().await.backups.unwrap()
}

/// Creates a key, and returns whether it was backed up in time for the response.
pub(super) async fn create_key(cluster: &DevCluster, name: &str) -> bool {
    let request = CreateKey { name: name.into(), ..CreateKey::default() };
    cluster.client().create_key(&request).await.unwrap().backed_up.unwrap()
}

async fn await_backed_up(cluster: &DevCluster, name: &str) {
    let is_backed_up = async || cluster.client().key(name).await.unwrap().backed_up == Some(true);
    eventually(&format!("the backup of {name}"), is_backed_up).await;
}

/// Returns the findings of `doctor` as JSON text, one for each line.
async fn findings(cluster: &DevCluster) -> String {
    let output = cluster.run_cli(&["doctor", "-o", "json"]).await;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let lines: Vec<_> =
        report["findings"].as_array().unwrap().iter().map(Value::to_string).collect();
    lines.join("\n")
}

pub(super) async fn await_finding(cluster: &DevCluster, text: &str, is_present: bool) {
    eventually(text, async || findings(cluster).await.contains(text) == is_present).await;
}

fn keys_in_folder(cluster: &DevCluster) -> Value {
    let output = run_cli(cluster, "-o json backup verify backup --identity identity", 0);
    let report = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next();
    report.unwrap().unwrap()["keys"].clone()
}

async fn keys_in_bucket(cluster: &DevCluster, bucket: &Bucket) -> Value {
    let mut command =
        cluster.cli_command(&["backup", "verify", &Bucket::url(PREFIX), "-o", "json"]);
    bucket.grant_read_access(command.as_std_mut());
    let output = run(command.arg("--identity").arg(&bucket.identity)).await;
    assert!(output.status.success(), "{}", output_text(&output));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["keys"].clone()
}

/// Runs `backup now`, and returns the name that it prints.
fn back_up_now(cluster: &DevCluster, options: &str) -> String {
    run_cli(cluster, format!("backup now {options}").trim(), 0).trim().to_owned()
}

fn preload(cluster: &mut DevCluster, node: usize, source: &str, variable: (&str, &Path)) {
    let library = tools::build(source, "fault.so", cluster.folder()).unwrap();
    let environment = &mut cluster.nodes[node].environment;
    environment.push(("LD_PRELOAD".into(), library));
    environment.push((variable.0.into(), variable.1.into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unmounted_folder_backs_nothing_up_until_it_returns_or_is_confirmed() {
    let mut cluster = start(1).await;
    assert!(
        run_cli(&cluster, "backup now", 2).contains("no running node has a backup destination")
    );
    let folder = back_up_to_folder(&mut cluster).await;
    let share = cluster.folder().join("share");
    let host_disk = cluster.folder().join("host-disk");
    fs::create_dir(&host_disk).unwrap();
    let swap = |away: &Path, back: &Path| {
        fs::rename(&folder, away).unwrap();
        fs::rename(back, &folder).unwrap();
    };
    assert!(create_key(&cluster, "first").await);

    cluster.kill(0);
    swap(&share, &host_disk);
    cluster.restart(0).await;
    assert!(!create_key(&cluster, "second").await);
    await_finding(&cluster, "backup_folder_emptied", true).await;
    // The node's own new files must not pass for the earlier ones after another restart.
    cluster.reconfigure(0, |config| config).await;
    assert!(run_cli(&cluster, "backup now", 1).contains("--new-folder"));
    assert!(!create_key(&cluster, "third").await);
    assert_eq!(keys_in_folder(&cluster), 3, "the cluster keeps writing");
    assert!(!run_cli(&cluster, "status", 0).contains("up to date"));
    let shares = fs::read_dir(cluster.folder().join("kit")).unwrap();
    let shares: Vec<_> = shares.map(|share| share.unwrap().path().display().to_string()).collect();
    let drill = format!("backup drill backup -i identity --record --share {}", shares.join(" "));
    run_cli(&cluster, &drill, 0);
    assert!(findings(&cluster).await.contains("no_drill"), "the drill has read the host's disk");

    swap(&host_disk, &share);
    await_backed_up(&cluster, "third").await;
    assert_eq!(keys_in_folder(&cluster), 3);
    await_finding(&cluster, "backup_folder_emptied", false).await;

    swap(&share, &host_disk);
    assert!(!create_key(&cluster, "fourth").await, "the host's disk has unconfirmed chains");
    let name = back_up_now(&cluster, "--new-folder");
    assert!(folder.join(&name).is_file(), "{name}");
    await_backed_up(&cluster, "fourth").await;
    assert!(!findings(&cluster).await.contains("backup_f"), "{}", findings(&cluster).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_waits_for_a_new_chain_after_a_bucket_loses_files() {
    let mut cluster = start(1).await;
    let bucket = Bucket::start().await.unwrap();
    cluster.reconfigure(0, |config| config + &bucket.node_config(PREFIX)).await;
    require_backup_before_use(&cluster).await;
    let losses = [("", "DELETE"), (".increment", "DELETE"), (".age", "PUT")];
    for (number, (suffix, method)) in (1..).zip(losses) {
        eventually("the last backup", async || status(&cluster).await.running.is_none()).await;
        let mut objects = bucket.list(PREFIX, suffix).await.unwrap();
        objects.retain(|name, _| name.contains("/strongroom-"));
        let count = if suffix.is_empty() { usize::MAX } else { 1 };
        for name in objects.keys().rev().take(count) {
            bucket.request(method, &format!("/{name}"), "").await.unwrap();
        }
        let name = format!("key-{number}");
        create_key(&cluster, &name).await;
        await_backed_up(&cluster, &name).await;
        assert_eq!(keys_in_bucket(&cluster, &bucket).await, number, "{method} {suffix}");
    }
    assert!(findings(&cluster).await.contains("backup_files_lost"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_stale_credential_is_replaced_and_reported_until_it_works() {
    let mut cluster = start(3).await;
    let bucket = Bucket::start().await.unwrap();
    let [credentials, _] = bucket.credentials_files().unwrap();
    let files: Vec<_> = (0..3).map(|node| cluster.folder().join(format!("aws-{node}"))).collect();
    let section = bucket.node_config(PREFIX);
    let (section, _) = section.split_once("credentials_file").unwrap();
    for (node, file) in files.iter().enumerate() {
        fs::write(file, &credentials).unwrap();
        let own = format!("{section}credentials_file = '{}'\n", file.display());
        cluster.reconfigure(node, |config| config + &own).await;
    }
    require_backup_before_use(&cluster).await;
    let stale = cluster.leader().await;
    let writer = async || status(&cluster).await.continuous.unwrap().writer;
    eventually("the leader writes", async || writer().await == Some(cluster.nodes[stale].id)).await;

    fs::write(&files[stale], credentials.replace("secret_access_key = ", "secret_access_key = x"))
        .unwrap();
    assert!(!create_key(&cluster, "first").await);
    await_backed_up(&cluster, "first").await;
    assert_ne!(writer().await, Some(cluster.nodes[stale].id));
    let name = back_up_now(&cluster, "");
    assert_eq!(bucket.list(PREFIX, &name).await.unwrap().len(), 1);
    assert!(create_key(&cluster, "second").await);
    let report = format!("Node {} cannot store backups", cluster.nodes[stale].name);
    assert!(findings(&cluster).await.contains(&report), "{}", findings(&cluster).await);

    fs::write(&files[stale], credentials).unwrap();
    await_finding(&cluster, &report, false).await;
    assert_eq!(keys_in_bucket(&cluster, &bucket).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_mount_stops_neither_its_node_nor_the_backups() {
    let mut cluster = start(3).await;
    back_up_to_folder(&mut cluster).await;
    // The node with the lowest id is the first choice among the followers.
    cluster.make_leader(2).await;
    let control = cluster.folder().join("hang");
    preload(&mut cluster, 0, include_str!("backup_health/hang.c"), ("HANG_CONTROL", &control));
    let report = format!("Node {} cannot store backups", cluster.nodes[0].name);

    fs::write(&control, "*/backup").unwrap();
    cluster.reconfigure(0, |config| config).await;
    cluster.direct(0).cluster().await.expect("the node serves while its folder hangs");
    await_finding(&cluster, &report, true).await;
    fs::write(&control, "*/backup/.strongroom-*").unwrap();
    await_finding(&cluster, &report, false).await;

    let name = back_up_now(&cluster, "");
    assert!(findings(&cluster).await.contains(&report), "the first choice has tried");
    assert_eq!(status(&cluster).await.node, Some(cluster.nodes[1].id), "{name}");
    assert!(create_key(&cluster, "first").await);

    fs::remove_file(&control).unwrap();
    await_finding(&cluster, &report, false).await;
    assert_eq!(keys_in_folder(&cluster), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_is_ahead_neither_names_a_backup_nor_stops_the_schedule() {
    let mut cluster = start(3).await;
    let folder = back_up_to_folder(&mut cluster).await;
    cluster.make_leader(2).await;
    let offset = cluster.folder().join("clock");
    fs::write(&offset, [0; 4]).unwrap();
    let source = include_str!("../../../src/tools/clock.c");
    preload(&mut cluster, 0, source, ("CLOCK_OFFSET_FILE", &offset));
    cluster.reconfigure(0, |config| config.replace("'1h'", "'2s'")).await;
    let before = status(&cluster).await;
    let set_offset = |seconds: u64| {
        let file = fs::File::options().write(true).open(&offset).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, &seconds.to_le_bytes()[..4], 0).unwrap();
    };
    let await_backups = async |count: usize| {
        for _ in 0..count {
            let last = status(&cluster).await.index;
            eventually("a backup", async || status(&cluster).await.index > last).await;
        }
        let newest = status(&cluster).await;
        assert!(
            newest.last_verified_at.unwrap().0 < before.last_verified_at.unwrap().0 + 3_600_000
        );
        newest
    };
    set_offset(YEAR_SECONDS);
    let newest = await_backups(2).await;
    assert_eq!(newest.node, Some(cluster.nodes[0].id));
    set_offset(0);

    // Release 0.5 has left such a file.
    let name = newest.file.unwrap();
    let year = name.split('-').nth(2).unwrap()[..4].parse::<u32>().unwrap();
    let future = name.replacen(&format!("-{year}"), &format!("-{}", year + 4), 1);
    fs::copy(folder.join(&name), folder.join(future)).unwrap();
    let newest = await_backups(3).await;

    cluster.kill(0);
    assert!(status(&cluster).await.index >= newest.index, "a backup is known without its node");
    assert_eq!(status(&cluster).await.node, Some(cluster.nodes[0].id));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_that_nobody_waits_for_share_their_increments() {
    let mut cluster = start(1).await;
    back_up_to_folder(&mut cluster).await;
    let root = crate::e2e::support::callers::TestCaller::root(&cluster);
    let count = async || status(&cluster).await.continuous.unwrap().increments;
    let before = count().await;
    let started = std::time::Instant::now();
    for _ in 0..40 {
        root.token("default", &["user"]).await;
    }
    let written = count().await - before;
    // The writer pauses for 200 ms after each increment, however slow this machine is.
    let pauses = started.elapsed().div_duration_f64(Duration::from_millis(200));
    assert!(f64::from(u32::try_from(written).unwrap()) <= pauses + 2.0, "{written} in {pauses}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overwritten_backup_is_replaced_also_without_increments() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = cluster.folder().join("backup");
    fs::create_dir(&folder).unwrap();
    let section = format!(
        "\n[backup]\ninterval = '1h'\ncontinuous = false\nfolder = '{}'\nrecipients = ['{}']\n",
        folder.display(),
        new_recipient(&cluster)
    );
    cluster.reconfigure(0, |config| config + &section).await;
    let name = back_up_now(&cluster, "");
    fs::write(folder.join(&name), "x").unwrap();
    eventually("a new backup", async || status(&cluster).await.file.as_ref() != Some(&name)).await;
    assert_eq!(keys_in_folder(&cluster), 0);
}
