//! Tests disaster recovery after all nodes, disks and HSMs are lost. The cluster is restored from a
//! backup and its decryption key, secret shares that recover the KEK, an operator's signing key and
//! a list of revoked keys.

mod archived;
mod audit_archive;
mod chains;
mod erasures;
mod exposed_keys;
mod memory;
pub(crate) mod side_effects;
mod sources;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, binary};
use chaos_tests::joining_node::{JoiningNode, NodeFiles, output_text, run_within};
use client::Client;
use crypto::backup::{DecryptingReader, Identities};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wire::{Bytes64, CreateKey, Decrypt, Encrypt, KeyState, ScheduleDestruction, Settings};

use crate::e2e::support::{clients, figure, size, until};

/// Background clients that repeatedly create a key and encrypt one value with it.
struct KeyLoad {
    stop: Arc<AtomicBool>,
    created: Arc<AtomicUsize>,
    callers: JoinSet<BTreeMap<String, Vec<u8>>>,
}

impl KeyLoad {
    fn start(client: &Client, prefix: &'static str, callers: u32, enough: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let created = Arc::new(AtomicUsize::new(0));
        let next_key = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        for caller in 0..callers as usize {
            // A client pinned to one node does not retry, and so sends no idempotency keys. This
            // avoids the server's limit of 10,000 idempotency keys per principal per day.
            let client = client.pinned(caller % client.addresses().len());
            let stop = Arc::clone(&stop);
            let next_key = Arc::clone(&next_key);
            let created = Arc::clone(&created);
            running.spawn(async move {
                let mut values = BTreeMap::new();
                while !stop.load(Ordering::Relaxed) {
                    let number = next_key.fetch_add(1, Ordering::Relaxed);
                    if number >= enough {
                        break;
                    }
                    let name = format!("{prefix}-{number}");
                    let key = CreateKey { name: name.clone(), ..CreateKey::default() };
                    client.create_key(&key).await.expect("no faults are injected");
                    let item = Encrypt {
                        plaintext: plaintext(&name).into(),
                        aad: Bytes64::default(),
                        ..Encrypt::default()
                    };
                    let encrypted =
                        client.encrypt(&name, &item).await.expect("encryption succeeds");
                    values.insert(name, encrypted.ciphertext.0);
                    created.fetch_add(1, Ordering::Relaxed);
                }
                values
            });
        }
        Self { stop, created, callers: running }
    }

    fn created(&self) -> usize {
        self.created.load(Ordering::Relaxed)
    }

    async fn end(mut self, early: bool) -> BTreeMap<String, Vec<u8>> {
        self.stop.store(early, Ordering::Relaxed);
        let mut all = BTreeMap::new();
        while let Some(values) = self.callers.join_next().await {
            all.extend(values.expect("the client task does not panic"));
        }
        all
    }
}

fn plaintext(name: &str) -> Vec<u8> {
    format!("the value of {name}").into_bytes()
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}", output_text(output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// The timeout for commands such as `restore` that process all of the cluster's data, allowing for
/// slow disks.
const LONG_TIMEOUT: Duration = Duration::from_mins(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_without_a_kit_onto_softhsm_fails_cleanly() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let key = CreateKey { name: "k".into(), ..CreateKey::default() };
    cluster.client().create_key(&key).await.expect("created");
    let identity = cluster.folder().join("identity");
    let backup = cluster.folder().join("backup");
    let ok = async |arguments: &[&str]| succeeded(&cluster.run_cli(arguments).await);
    let recipient = ok(&["backup", "keygen", "--out", text(&identity)]).await;
    ok(&["backup", "--recipient", &recipient, "--out", text(&backup)]).await;

    // A new HSM does not have the backup's KEK. Try several times, to check that the command always
    // exits cleanly with the PKCS#11 module loaded.
    let foreign = NodeFiles::create(&cluster.folder().join("foreign"), "foreign", Hsm::SoftHsm);
    for _ in 0..size("CHAOS_REFUSALS", 5) {
        let mut command = Command::new(binary());
        command.args(["restore", "--config", text(&foreign.config), "--from", text(&backup)]);
        command.args([
            "--identity",
            text(&identity),
            "--operator-key",
            text(&cluster.operator_key),
        ]);
        let rejected = run_within(LONG_TIMEOUT, &mut command).await;
        let printed = output_text(&rejected);
        assert_eq!(rejected.status.code(), Some(1), "{}: {printed}", rejected.status);
        assert!(printed.contains("has a share of it"), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_is_lost_but_a_backup_and_the_kit() {
    let keys = size("CHAOS_KEYS", 300);
    let flips = size("CHAOS_FLIPS", 200);
    let scratch = tempfile::tempdir().expect("a folder");
    let scratch_path = |name: &str| scratch.path().join(name);
    let identity = scratch_path("identity");
    let backup = scratch_path("cluster.age");
    let tombstones = scratch_path("tombstones");
    let operator = scratch_path("operator.pem");
    let kit = scratch_path("kit");

    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let client = cluster.client_with(Duration::from_secs(20));
    fs::copy(&cluster.operator_key, &operator).expect("the key is copied");
    let ok = async |arguments: &[&str]| succeeded(&cluster.run_cli(arguments).await);
    ok(&[
        "recovery-kit",
        "create",
        "--shares",
        "3",
        "--threshold",
        "2",
        "--out",
        text(&kit),
        "--operator-key",
        text(&operator),
    ])
    .await;
    let recipient = ok(&["backup", "keygen", "--out", text(&identity)]).await;

    let started = Instant::now();
    let work = KeyLoad::start(&client, "key", clients(16), keys);
    until("keys are made", Duration::from_mins(20), || work.created() >= keys).await;
    let mut values = work.end(false).await;
    figure("keys made, each with a value", values.len());
    figure("seconds to make them", started.elapsed().as_secs());

    // Before the backup, disable one key and destroy another.
    let at_once = ScheduleDestruction {
        after: Some(wire::Span::from_millis(0)),
        ..ScheduleDestruction::default()
    };
    let settings = wire::SettingsPatch {
        min_destruction_after: wire::Patch::Set(wire::Span::from_millis(0)),
        ..wire::SettingsPatch::default()
    };
    let _: Settings = client.update_settings(&settings).await.expect("settings");
    client.disable_key("key-0").await.expect("disabled");
    client.schedule_destruction("key-1", &at_once).await.expect("scheduled");
    await_destroyed(&client, "key-1").await;

    let others = KeyLoad::start(&client, "load", clients(8), usize::MAX);
    let started = Instant::now();
    let arguments = ["backup", "--recipient", &recipient, "--out", text(&backup)];
    succeeded(&run_within(LONG_TIMEOUT, &mut cluster.cli_command(&arguments)).await);
    figure("seconds to back up", format!("{:.1}", started.elapsed().as_secs_f64()));
    drop(others.end(true).await);

    // Disable one more key and destroy another. The backup predates this, so the restore can learn
    // of it only from the separately exported list of revoked keys.
    client.disable_key("key-2").await.expect("disabled");
    client.schedule_destruction("key-3", &at_once).await.expect("scheduled");
    await_destroyed(&client, "key-3").await;
    ok(&["backup", "tombstones", "--operator-key", text(&operator), "--out", text(&tombstones)])
        .await;
    let old_token = cluster.token.clone();
    let old = cluster.status().await.cluster_id;
    drop(cluster);

    let bytes = fs::read(&backup).expect("the backup");
    figure("bytes of the backup", bytes.len());
    let decrypted = undetected_flips(&bytes, &identity, flips);
    assert!(decrypted.is_empty(), "opened with a byte flipped at {decrypted:?}");
    figure("flipped bytes that were refused, of as many", flips.max(EXHAUSTIVE_PREFIX_BYTES));

    let node_files = NodeFiles::create(&scratch_path("r1"), "r1", Hsm::from_environment());
    let shares: Vec<PathBuf> = shares(&kit);
    // `recovery-kit drill` checks, without restoring anything, whether the given shares of the
    // disaster recovery key are enough to restore this backup.
    let drill = async |shares: &[PathBuf]| -> Output {
        let mut command = Command::new(binary());
        command.args(["recovery-kit", "drill", "--backup"]).arg(&backup);
        command.arg("--identity").arg(&identity);
        for share in shares {
            command.arg("--share").arg(share);
        }
        run_within(LONG_TIMEOUT, &mut command).await
    };
    let rejected = drill(&shares[..1]).await;
    assert!(!rejected.status.success(), "{}", output_text(&rejected));
    succeeded(&drill(&shares[1..]).await);

    let restore = async |node_files: &NodeFiles, backup: &Path, kit_shares: &[PathBuf]| -> Output {
        let mut command = Command::new(binary());
        command.arg("restore").arg("--config").arg(&node_files.config).arg("--from").arg(backup);
        command.arg("--identity").arg(&identity).arg("--tombstones").arg(&tombstones);
        command.arg("--operator-key").arg(&operator).args(["--reason", "all is lost"]);
        for share in kit_shares {
            command.arg("--kit-share").arg(share);
        }
        run_within(LONG_TIMEOUT, &mut command).await
    };
    // `restore` rejects a corrupted backup without writing anything.
    let damaged = scratch_path("damaged.age");
    for number in 0..8 {
        let mut copy = bytes.clone();
        copy[number * (bytes.len() - 1) / 7] ^= 0x10;
        fs::write(&damaged, copy).expect("written");
        let rejected = restore(&node_files, &damaged, &shares[..2]).await;
        assert!(!rejected.status.success(), "{}", output_text(&rejected));
        assert!(!node_files.data_dir.exists(), "something was written");
    }
    for (given, expected) in [(0, "has a share of it"), (1, "are needed")] {
        let rejected = restore(&node_files, &backup, &shares[..given]).await;
        assert!(
            !rejected.status.success() && output_text(&rejected).contains(expected),
            "{}",
            output_text(&rejected)
        );
        assert!(!node_files.data_dir.join("node.json").exists());
    }

    let started = Instant::now();
    let restored = restore(&node_files, &backup, &shares[1..]).await;
    assert!(restored.status.success(), "{}", output_text(&restored));
    figure("seconds to restore", format!("{:.1}", started.elapsed().as_secs_f64()));
    let report: serde_json::Value = serde_json::from_slice(&restored.stdout).expect("JSON");
    assert_eq!(report["from_cluster_id"], old.as_str());
    let field = |name: &str| report[name].as_str().expect("a string").to_owned();
    let _server = node_files.clone().start();
    let connect = |token: String| {
        let builder =
            Client::builder([node_files.listen_addresses[0].to_string()]).ca_pem(field("ca"));
        builder.token(token).attempt_timeout(Duration::from_secs(20)).build().expect("a client")
    };
    let client = connect(field("token"));
    let deadline = Instant::now() + Duration::from_mins(2);
    while let Err(error) = client.cluster().await {
        assert!(Instant::now() < deadline, "{error}");
        sleep(Duration::from_millis(50)).await;
    }
    assert!(connect(old_token).cluster().await.is_err(), "a token of the old cluster still works");

    for (name, state) in [
        ("key-0", KeyState::Disabled),
        ("key-1", KeyState::Destroyed),
        ("key-2", KeyState::Disabled),
        ("key-3", KeyState::Destroyed),
    ] {
        assert_eq!(client.key(name).await.expect("the key exists").state, state, "{name}");
        values.remove(name);
    }
    let started = Instant::now();
    let decrypted = decrypt_all(&client, &values).await;
    assert_eq!(decrypted, values.len());
    figure("values that decrypt", decrypted);
    figure("seconds to decrypt them", started.elapsed().as_secs());

    // Join two more nodes, then wait until all keys are rotated and rewrapped under the new
    // cluster's KEK.
    let started = Instant::now();
    let mut members = Vec::new();
    for name in ["r2", "r3"] {
        members.push(join(&client, &node_files, &scratch_path(name), name, &operator).await);
    }
    let deadline = Instant::now() + Duration::from_mins(10);
    loop {
        let status = client.cluster().await.expect("the node responds");
        let rotated = status.succession.as_ref().is_some_and(|before| before.rotated_at.is_some());
        let whole = status.kek.copies == 3 && status.kek.rewrapped == status.kek.total;
        if rotated && whole && status.survives.nodes == 1 {
            break;
        }
        assert!(Instant::now() < deadline, "{status:?}");
        sleep(Duration::from_millis(100)).await;
    }
    figure("seconds until three nodes vote and every key is rotated", started.elapsed().as_secs());
    crate::e2e::audit::log::assert_log_continues(&client, "restored").await;
    super::doctor::await_record_after_a_restore(&client, &old).await;
    assert_eq!(decrypt_all(&client, &values).await, values.len());
    for name in values.keys().take(100).chain([&"key-0".to_owned()]) {
        assert_eq!(client.key(name).await.expect("the key exists").primary_version, 2, "{name}");
    }
}

/// The corruption test flips a bit in each of this many leading backup bytes, and samples the rest.
const EXHAUSTIVE_PREFIX_BYTES: usize = 4096;

/// Corrupts the backup at many offsets, one at a time, and returns those at which it still
/// decrypted.
fn undetected_flips(bytes: &[u8], identity: &Path, flips: usize) -> Vec<usize> {
    let identities = fs::read_to_string(identity).expect("the identity");
    let spread = (0..flips).map(|number| number * (bytes.len() - 1) / flips.max(1));
    let all: Vec<usize> = (0..EXHAUSTIVE_PREFIX_BYTES.min(bytes.len())).chain(spread).collect();
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..2)
            .map(|_| {
                scope.spawn(|| {
                    let identities = Identities::parse(&identities).expect("an identity");
                    let mut copy = bytes.to_vec();
                    let mut passed = Vec::new();
                    while let Some(at) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
                        copy[*at] ^= 1;
                        let decrypted = DecryptingReader::start(&identities, &copy[..]);
                        let whole = decrypted.is_ok_and(|mut decrypted| {
                            std::io::copy(&mut decrypted, &mut std::io::sink()).is_ok()
                        });
                        passed.extend(whole.then_some(*at));
                        copy[*at] ^= 1;
                    }
                    passed
                })
            })
            .collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
    })
}

fn shares(kit: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> =
        fs::read_dir(kit).expect("the kit").map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    assert_eq!(files.len(), 3, "{files:?}");
    files
}

async fn await_destroyed(client: &Client, name: &str) {
    let deadline = Instant::now() + Duration::from_mins(1);
    while client.key(name).await.expect("the key exists").state != KeyState::Destroyed {
        assert!(Instant::now() < deadline, "{name} is not destroyed");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Returns how many of the ciphertexts decrypt to their original plaintext.
async fn decrypt_all(client: &Client, values: &BTreeMap<String, Vec<u8>>) -> usize {
    let all: Vec<_> = values.iter().map(|(name, value)| (name.clone(), value.clone())).collect();
    let all = Arc::new(all);
    let next = Arc::new(AtomicUsize::new(0));
    let mut callers = JoinSet::new();
    for _ in 0..16 {
        let client = client.clone();
        let all = Arc::clone(&all);
        let next = Arc::clone(&next);
        callers.spawn(async move {
            let mut decrypted = 0;
            while let Some((name, value)) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
                let item = Decrypt {
                    ciphertext: value.clone().into(),
                    aad: Bytes64::default(),
                    ..Decrypt::default()
                };
                let actual = client.decrypt(name, &item).await;
                let actual = actual.unwrap_or_else(|error| panic!("{name}: {error}"));
                decrypted += usize::from(actual.plaintext.expose(|bytes| bytes == plaintext(name)));
            }
            decrypted
        });
    }
    let mut decrypted = 0;
    while let Some(one) = callers.join_next().await {
        decrypted += one.expect("the client task does not panic");
    }
    decrypted
}

/// Joins a new node in the normal way, with a join token and an operator's signature.
async fn join(
    client: &Client,
    first: &NodeFiles,
    folder: &Path,
    name: &str,
    operator: &Path,
) -> JoiningNode {
    let new_node = NodeFiles::create(folder, name, Hsm::from_environment()).serve().await;
    let request = wire::CreateJoinToken {
        name: Some(name.into()),
        name_pattern: None,
        zone: None,
        role: None,
        uses: Some(1),
        ttl: wire::Span::from_millis(15 * 60 * 1000),
        auto_approve: None,
    };
    let token = client.create_join_token(&request).await.expect("a join token").token;
    let mut command = new_node.join_command([&*first.listen_addresses[1].to_string()], &token);
    let approve = async {
        let key = fs::read_to_string(operator).expect("the key");
        let key = crypto::sign::OperatorKey::from_pem(&key).expect("an operator's key");
        loop {
            let joins = client.joins().await.expect("the joins");
            if let Some(join) = joins.into_iter().find(|join| join.name == name) {
                let signature = key.sign(crypto::sign::MEMBER, join.statement.as_ref()).to_vec();
                let approval = wire::Approve {
                    statement: join.statement,
                    signature: Bytes64::from(signature),
                };
                client.approve(&join.id, &approval).await.expect("approved");
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    let (joined, ()) = tokio::join!(run_within(LONG_TIMEOUT, &mut command), approve);
    succeeded(&joined);
    new_node
}
