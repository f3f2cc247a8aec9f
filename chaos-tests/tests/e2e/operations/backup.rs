//! Tests backups: taken under load, readable only with the private key, rejected if corrupted, and
//! created on a schedule.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use client::Client;
use crypto::sign::OperatorKey;
use crypto::signed::{SignedStatement, TOMBSTONES};
use serde_json::Value;
use tokio::task::JoinSet;
use wire::{CreateKey, TombstoneState};

use crate::e2e::support::{clients, figure, size, until, until_status};

/// Runs a `strongroom` command against one node, with the cluster's initial admin token.
fn strongroom(cluster: &DevCluster, node: usize, arguments: &[&str]) -> Output {
    Command::new(binary())
        .args(arguments)
        .env("STRONGROOM_ADDR", &cluster.nodes[node].address)
        .env("STRONGROOM_CACERT", &cluster.ca)
        .env("STRONGROOM_TOKEN", &cluster.token)
        .output()
        .expect("the command runs")
}

fn stdout_text(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    String::from_utf8(output.stdout.clone()).expect("the output is UTF-8")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

/// Background clients that create keys until stopped or a limit is reached, counting the
/// acknowledged ones.
struct Load {
    stop: Arc<AtomicBool>,
    created: Arc<AtomicUsize>,
    callers: JoinSet<()>,
}

impl Load {
    fn start(client: &Client, callers: u32, enough: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let created = Arc::new(AtomicUsize::new(0));
        let next_key = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        for caller in 0..callers as usize {
            // A client pinned to one node does not retry, and so sends no idempotency keys. This
            // avoids the server's limit of 10,000 idempotency keys per principal per day.
            let client = client.pinned(caller % client.addresses().len());
            let stop = Arc::clone(&stop);
            let created = Arc::clone(&created);
            let next_key = Arc::clone(&next_key);
            running.spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let number = next_key.fetch_add(1, Ordering::Relaxed);
                    if number >= enough {
                        return;
                    }
                    let key = CreateKey { name: format!("key-{number}"), ..CreateKey::default() };
                    client.create_key(&key).await.expect("no faults are injected");
                    created.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        Self { stop, created, callers: running }
    }

    fn created(&self) -> usize {
        self.created.load(Ordering::Relaxed)
    }

    async fn end(mut self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.callers.join_next().await {
            ended.expect("the client task does not panic");
        }
        self.created()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_under_load_verifies_and_a_damaged_one_does_not() {
    let keys = size("CHAOS_KEYS", 300);
    let flips = size("CHAOS_FLIPS", 16);
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let scratch = tempfile::tempdir().expect("a folder");
    let scratch_path = |name: &str| scratch.path().join(name);
    let identity = scratch_path("identity");
    let other = scratch_path("other");
    let file = scratch_path("cluster.age");
    let recipient =
        stdout_text(&strongroom(&cluster, 0, &["backup", "keygen", "--out", text(&identity)]));
    stdout_text(&strongroom(&cluster, 0, &["backup", "keygen", "--out", text(&other)]));
    let second = scratch_path("second");
    let second_recipient =
        stdout_text(&strongroom(&cluster, 0, &["backup", "keygen", "--out", text(&second)]));
    let recipients = format!("{},{}", recipient.trim(), second_recipient.trim());

    // Request the backup from a follower while the cluster is under load.
    let leader = cluster.leader().await;
    let follower = (leader + 1) % cluster.nodes.len();
    let load = Load::start(&cluster.client(), clients(8), usize::MAX);
    until("keys", Duration::from_mins(10), || load.created() >= keys).await;
    let before = load.created();
    let started = std::time::Instant::now();
    let take = ["backup", "--recipient", &recipients, "--out", text(&file)];
    stdout_text(&strongroom(&cluster, follower, &take));
    let elapsed = started.elapsed();
    let created = load.end().await;
    assert!(created > before, "the backup held up the callers");
    let bytes = fs::read(&file).expect("the backup");
    figure("keys acknowledged before the backup", before);
    figure("keys acknowledged while it was taken", created - before);
    figure("seconds to take it", format!("{:.2}", elapsed.as_secs_f64()));
    figure("bytes of the backup", bytes.len());

    let verify = |file: &Path, identity: &Path| {
        let arguments = ["-o", "json", "backup", "verify", text(file), "--identity"];
        let arguments = [arguments.as_slice(), &[text(identity)]].concat();
        strongroom(&cluster, follower, &arguments)
    };
    let started = std::time::Instant::now();
    let report: Value =
        serde_json::from_str(&stdout_text(&verify(&file, &identity))).expect("JSON");
    figure("seconds to verify it", format!("{:.2}", started.elapsed().as_secs_f64()));
    let backed_up = usize::try_from(report["keys"].as_u64().expect("a number")).expect("it fits");
    assert!((before..=created).contains(&backed_up), "{before} <= {backed_up} <= {created}");
    figure("keys in the backup", backed_up);
    let status = cluster.status().await;
    assert_eq!(report["cluster_id"], status.cluster_id);
    assert_eq!(report["lineage_id"], status.lineage_id);

    let mut from_stdin = Command::new(binary());
    from_stdin.args(["-o", "json", "backup", "verify", "-", "--identity", text(&second)]);
    from_stdin.stdin(fs::File::open(&file).expect("the backup"));
    let output = stdout_text(&from_stdin.output().expect("the command runs"));
    assert_eq!(serde_json::from_str::<Value>(&output).expect("JSON")["keys"], report["keys"]);

    // Verification must fail, with nothing on stdout, for a wrong key or a modified backup.
    let assert_rejected = |description: &str, output: &Output| {
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{description}: {printed}");
        assert!(output.stdout.is_empty(), "{description}: {printed}");
        printed
    };
    let printed = assert_rejected("another key", &verify(&file, &other));
    assert!(printed.contains("other recipients"), "{printed}");
    let damaged = scratch_path("damaged.age");
    for flip in 0..flips {
        // Put half of the bit flips in the file header.
        let at = if flip % 2 == 0 { flip * 160 / flips } else { bytes.len() * flip / flips };
        let mut bad = bytes.clone();
        bad[at] ^= 1 << (flip % 8);
        fs::write(&damaged, bad).expect("a copy");
        assert_rejected(&format!("byte {at}"), &verify(&damaged, &identity));
    }
    for (description, bad) in [
        ("cut off", bytes[..bytes.len() - 1].to_vec()),
        ("half of it", bytes[..bytes.len() / 2].to_vec()),
        ("longer", [bytes.as_slice(), b"x"].concat()),
        ("nothing", Vec::new()),
    ] {
        fs::write(&damaged, bad).expect("a copy");
        assert_rejected(description, &verify(&damaged, &identity));
    }
    figure("damaged backups refused", flips + 4);

    // An invalid recipient key is rejected before any file is written.
    let none = scratch_path("none.age");
    let wrong = ["backup", "-r", "age1nonsense", "--out", text(&none)];
    assert_eq!(strongroom(&cluster, 0, &wrong).status.code(), Some(1));
    assert!(!none.exists());

    exports_signed_tombstones(&cluster, &scratch_path("tombstones")).await;
    scheduled_backups_work(
        &mut cluster,
        follower,
        recipient.trim(),
        &identity,
        scratch_path("folder"),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_age_tool_decrypts_a_backup() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    // The backup must be longer than one 64 KiB chunk of the age format.
    let load = Load::start(&cluster.client(), 8, 300);
    until("keys", Duration::from_mins(10), || load.created() == 300).await;
    load.end().await;
    let identity = cluster.folder().join("identity");
    let file = cluster.folder().join("backup.age");
    let keygen = ["backup", "keygen", "--classic", "--out", text(&identity)];
    let recipient = stdout_text(&strongroom(&cluster, 0, &keygen));
    let take = ["backup", "--recipient", recipient.trim(), "--out", text(&file)];
    stdout_text(&strongroom(&cluster, 0, &take));

    let output = Command::new("age").args(["--decrypt", "-i"]).arg(identity).arg(file).output();
    let output = output.expect("`age` is installed, as `cargo xtask test --slow` does");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.stdout.starts_with(b"SRSNAP01"));
    assert!(output.stdout.len() > 64 << 10, "only {} bytes", output.stdout.len());
    figure("opened with another reader of the format", "yes");
}

async fn exports_signed_tombstones(cluster: &DevCluster, out: &Path) {
    let client = cluster.client();
    client.disable_key("key-0").await.expect("disabled");
    client
        .schedule_destruction("key-1", &wire::ScheduleDestruction::default())
        .await
        .expect("scheduled");
    client.rotate_key("key-2").await.expect("rotated");
    client.disable_version("key-2", 1).await.expect("disabled");
    let operator = text(&cluster.operator_key);
    let arguments = ["backup", "tombstones", "--operator-key", operator, "--out", text(out)];
    stdout_text(&strongroom(cluster, 0, &arguments));

    let pem = fs::read_to_string(operator).expect("the operator's key");
    let operators = [OperatorKey::from_pem(&pem).expect("a key").public()];
    let signed = SignedStatement::parse(&fs::read_to_string(out).expect("a file")).expect("signed");
    let statement = signed.verify(TOMBSTONES, &operators, 1).expect("by the operator");
    let list: wire::Tombstones = serde_json::from_slice(statement).expect("a list");
    let key = |number: usize| {
        let client = client.clone();
        async move { client.key(&format!("key-{number}")).await.expect("the key").id }
    };
    let first = key(0).await;
    let second = key(1).await;
    let third = key(2).await;
    let state = |id: &str, version: Option<u32>| {
        let mut matching =
            list.tombstones.iter().filter(|it| it.key_id == id && it.version == version);
        matching.next().map(|tombstone| tombstone.state)
    };
    assert_eq!(state(&first, None), Some(TombstoneState::Disabled));
    assert_eq!(state(&second, None), Some(TombstoneState::DestructionScheduled));
    assert_eq!(
        (state(&third, None), state(&third, Some(1))),
        (None, Some(TombstoneState::Disabled))
    );
    assert_eq!(list.tombstones.len(), 3, "{list:?}");
}

async fn scheduled_backups_work(
    cluster: &mut DevCluster,
    node: usize,
    recipient: &str,
    identity: &Path,
    folder: PathBuf,
) {
    let config = &cluster.nodes[node].config;
    let folder_text = text(&folder);
    let section = format!(
        "\n[backup]\ninterval = \"1s\"\nkeep = 2\nfolder = \"{folder_text}\"\nrecipients = [\"{recipient}\"]\n"
    );
    let with = fs::read_to_string(config).expect("a configuration") + &section;
    fs::write(config, with).expect("a configuration");
    cluster.kill(node);
    cluster.restart(node).await;
    let id = cluster.nodes[node].id;
    let warned = |status: &wire::ClusterStatus, of: usize| {
        let member = status.nodes.iter().find(|member| member.id == id);
        member.is_some_and(|member| member.warnings.len() == of)
    };
    let limit = Duration::from_secs(20);
    until_status(cluster, "a warning", limit, |status| warned(status, 1)).await;
    let status = strongroom(cluster, node, &["status"]);
    assert!(stdout_text(&status).contains("`backup.folder`"), "{}", stdout_text(&status));
    fs::create_dir(&folder).expect("a folder");
    until_status(cluster, "no warning", limit, |status| warned(status, 0)).await;

    let created = || {
        let names =
            fs::read_dir(&folder).expect("the folder").map(|entry| entry.expect("one").path());
        let mut names: Vec<_> =
            names.filter(|path| path.extension().is_some_and(|it| it == "age")).collect();
        names.sort();
        names
    };
    until("a first backup", Duration::from_secs(20), || !created().is_empty()).await;
    let first = created()[0].clone();
    until("older ones are removed", Duration::from_secs(30), || !first.exists()).await;
    let retained = created();
    assert!(retained.len() <= 2, "{retained:?}");
    let newest = retained.last().expect("at least one exists");
    let arguments = ["backup", "verify", text(newest), "--identity", text(identity)];
    stdout_text(&strongroom(cluster, node, &arguments));

    let backups = cluster.status().await.backups.expect("they are configured");
    assert_eq!(backups.node, Some(cluster.nodes[node].id));
    assert!(backups.last_verified_at.is_some() && backups.failure.is_none(), "{backups:?}");
    figure("scheduled backups seen", retained.len() + 1);
}
