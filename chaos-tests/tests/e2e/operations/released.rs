//! Tests that the current binary can read all data written by earlier releases.
//!
//! The archived data directories and their expected contents are in `tests/released/stored`. Each
//! is opened in a network namespace with the clock set to just after it was archived: see
//! [`chaos_tests::isolated`].

/// Declares tests that each call one function with their own name, which [`isolated::enter`] needs.
macro_rules! archive_tests {
    ($($name:ident: $function:ident($($argument:expr),*);)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            $function(stringify!($name), $($argument),*).await;
        }
    )*};
}

pub(crate) mod certificates;
mod expectations;
mod key_recovery;
mod make;
mod migration;
pub(crate) mod protocols;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::released::Release;
use chaos_tests::dev_cluster::{ClusterArchive, DevCluster, Hsm, binary};
use chaos_tests::isolated;
use chaos_tests::joining_node::{JoiningNode, NodeFiles, output_text, run};
use client::Client;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use wire::{Binding, Caller, KeyState, Time};

use self::expectations::{
    Expectations, assert_expectations, assert_probes, count_verified, decrypt_all, stored,
};
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::TestCaller;
use crate::e2e::support::until_status;

/// Identifies an archived cluster from an earlier release, and its file of expected contents.
#[derive(Clone, Copy)]
struct Fixture {
    release: Release,
    name: &'static str,
    base_port: u16,
}

const EMBEDDED_0_1: Fixture =
    Fixture { release: Release::V0_1, name: "embedded", base_port: 26400 };
const SOFTHSM_0_1: Fixture = Fixture { release: Release::V0_1, name: "softhsm", base_port: 26500 };
const UNCOMMITTED_0_1: Fixture = Fixture { name: "uncommitted", ..SOFTHSM_0_1 };
const EMBEDDED_0_2: Fixture = Fixture { release: Release::V0_2, ..EMBEDDED_0_1 };
const EMBEDDED_0_3: Fixture = Fixture { release: Release::V0_3, ..EMBEDDED_0_1 };
const EMBEDDED_0_4: Fixture = Fixture { release: Release::V0_4, ..EMBEDDED_0_1 };
const EMBEDDED_0_5: Fixture = Fixture { release: Release::V0_5, ..EMBEDDED_0_1 };

impl Fixture {
    fn expectations(self) -> Expectations {
        Expectations::read(self.release, &format!("{}.json", self.name))
    }

    fn archive(self, suffix: &str) -> ClusterArchive {
        let archive = stored(self.release, &format!("{}{suffix}.tar.xz", self.name));
        ClusterArchive { archive, nodes: 3, base_port: self.base_port }
    }
}

/// Which binary to run on a node that is behind the others, while it catches up on Raft entries
/// that an earlier release wrote.
#[derive(Clone, Copy, PartialEq)]
enum Replay {
    Current,
    /// The node catches up using the earlier release's binary. Its state machine must end up
    /// identical to those of the nodes that run the current binary.
    Released,
}

archive_tests! {
    a_stopped_cluster_opens: reopen_stopped(EMBEDDED_0_1);
    a_stopped_cluster_on_softhsm_opens: reopen_stopped(SOFTHSM_0_1);
    a_stopped_cluster_of_0_2_opens: reopen_stopped(EMBEDDED_0_2);
    a_stopped_cluster_of_0_3_opens: reopen_stopped(EMBEDDED_0_3);
    a_stopped_cluster_of_0_4_opens: reopen_stopped(EMBEDDED_0_4);
    a_stopped_cluster_of_0_5_opens: reopen_stopped(EMBEDDED_0_5);
    a_killed_cluster_opens: reopen_killed(EMBEDDED_0_1, Replay::Current);
    a_killed_cluster_on_softhsm_opens: reopen_killed(SOFTHSM_0_1, Replay::Current);
    a_killed_cluster_of_0_2_opens: reopen_killed(EMBEDDED_0_2, Replay::Current);
    a_killed_cluster_of_0_3_opens: reopen_killed(EMBEDDED_0_3, Replay::Current);
    a_killed_cluster_of_0_4_opens: reopen_killed(EMBEDDED_0_4, Replay::Current);
    a_killed_cluster_of_0_5_opens: reopen_killed(EMBEDDED_0_5, Replay::Current);
    a_killed_cluster_of_0_5_opens_with_an_old_node: reopen_killed(EMBEDDED_0_5, Replay::Released);
    a_cluster_opens_after_a_year: reopen_after_a_year(EMBEDDED_0_1);
    a_cluster_of_0_2_opens_after_a_year: reopen_after_a_year(EMBEDDED_0_2);
    a_cluster_of_0_3_opens_after_a_year: reopen_after_a_year(EMBEDDED_0_3);
    a_cluster_of_0_4_opens_after_a_year: reopen_after_a_year(EMBEDDED_0_4);
    a_cluster_of_0_5_opens_after_a_year: reopen_after_a_year(EMBEDDED_0_5);
    a_released_backup_restores: backup_restores(EMBEDDED_0_1);
    a_backup_of_0_2_restores: backup_restores(EMBEDDED_0_2);
    a_backup_of_0_3_restores: backup_restores(EMBEDDED_0_3);
    a_backup_of_0_4_restores: backup_restores(EMBEDDED_0_4);
    a_backup_of_0_5_restores: backup_restores(EMBEDDED_0_5);
}

async fn reopen_stopped(test: &str, fixture: Fixture) {
    let expectations = &fixture.expectations();
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    let cluster = DevCluster::reopen(&binary(), &fixture.archive("-clean"), &[]).await;
    assert_expectations(&cluster, expectations).await;
    assert_probes(&cluster, expectations, 0).await;
    await_same_state(&cluster).await;
    assert_kit_and_file_decrypt(&cluster).await;
    a_node_joins(&cluster, "n4", &expectations.join_token, true).await;
    if let Some(granted) = &expectations.granted {
        a_node_joins(&cluster, "n5", granted, false).await;
    }
    works_in_the_newest_format(&cluster, fixture.release, expectations).await;
}

async fn reopen_killed(test: &str, fixture: Fixture, replay: Replay) {
    let expectations = &fixture.expectations();
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    let mut cluster = DevCluster::reopen(&binary(), &fixture.archive("-killed"), &[2]).await;
    if replay == Replay::Released {
        cluster.set_program(&fixture.release.program());
        cluster.start_excluded_node(2).await;
        cluster.await_caught_up().await;
        await_same_state(&cluster).await;
        cluster.terminate(2);
        cluster.set_program(&binary());
        cluster.restart(2).await;
    } else {
        cluster.start_excluded_node(2).await;
    }
    cluster.await_caught_up().await;
    assert_expectations(&cluster, expectations).await;
    assert_probes(&cluster, expectations, 2).await;
    assert!(!expectations.late.is_empty(), "the fixture has no late ciphertexts");
    assert_eq!(
        count_verified(&cluster, expectations, &expectations.late).await,
        expectations.late.len()
    );
    works_in_the_newest_format(&cluster, fixture.release, expectations).await;
    await_same_state(&cluster).await;
}

async fn works_in_the_newest_format(
    cluster: &DevCluster,
    release: Release,
    expectations: &Expectations,
) {
    await_newest_format(cluster).await;
    match release {
        Release::V0_1 => {
            old_tokens_keep_their_permissions(
                cluster,
                &expectations.tokens.operator,
                &expectations.tokens.user,
            )
            .await;
        }
        Release::V0_2 | Release::V0_3 => audit_log_continues(cluster),
        Release::V0_4 => {
            audit_log_continues(cluster);
            evidence_verifies(cluster);
            past_access_is_listed(cluster, expectations);
        }
        Release::V0_5 => {
            audit_log_continues(cluster);
            evidence_verifies(cluster);
            past_access_is_listed(cluster, expectations);
            new_key_is_backed_up(cluster).await;
        }
    }
}

/// Checks that the cluster keeps writing to the earlier release's backup folder. The cluster has
/// `backup_before_use`, so a new key works only after that.
async fn new_key_is_backed_up(cluster: &DevCluster) {
    let root = TestCaller::root(cluster);
    root.key("default", json!({"name": "upgraded"})).await;
    eventually("the new key is usable", async || {
        root.encrypt("default", "upgraded").await.code() == "ok"
    })
    .await;
}

/// Checks that the earlier release's report and destruction certificate still verify.
fn evidence_verifies(cluster: &DevCluster) {
    let operators = "data/beside/operators.pem";
    for folder in ["report", "erasure"] {
        run_cli(cluster, &format!("report verify data/beside/{folder} --operators {operators}"), 0);
    }
}

fn past_access_is_listed(cluster: &DevCluster, expectations: &Expectations) {
    let printed = run_cli(cluster, &expectations.past.join(" "), 0);
    assert!(printed.contains(r#""name": "left""#), "the token `left` had access: {printed}");
}

/// Checks that audit exports from the earlier release still verify, and that the running cluster's
/// audit log extends them.
fn audit_log_continues(cluster: &DevCluster) {
    for export in ["audit.jsonl", "audit-tiles"] {
        run_cli(cluster, &format!("audit verify data/beside/{export} --whole"), 0);
    }
    run_cli(cluster, "audit export --tiles now", 0);
    run_cli(cluster, "audit verify now --whole --checkpoint data/beside/audit-tiles/checkpoint", 0);
}

/// Starts the current binary on data saved by release 0.1, in which the leader has uncommitted Raft
/// entries that no other node has. That node is re-elected because its log is the longest, and must
/// then commit them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_only_the_leader_had_is_committed() {
    let expectations = UNCOMMITTED_0_1.expectations();
    if !isolated::enter(module_path!(), "what_only_the_leader_had_is_committed", expectations.at) {
        return;
    }
    let offline = (expectations.leader + 1) % 3;
    let mut cluster = DevCluster::reopen(&binary(), &UNCOMMITTED_0_1.archive(""), &[offline]).await;
    assert!(!expectations.uncommitted.is_empty(), "nothing was left uncommitted");
    for key in &expectations.uncommitted {
        let result = cluster.client().key(key).await;
        assert!(result.is_ok(), "{key} was in the longest log: {result:?}");
    }
    cluster.start_excluded_node(offline).await;
    cluster.await_caught_up().await;
    assert_expectations(&cluster, &expectations).await;
    await_same_state(&cluster).await;
}

/// Starts a cluster from an earlier release's saved data, with the clock a year ahead. Keys due for
/// destruction must be destroyed, and nothing else may be lost.
async fn reopen_after_a_year(test: &str, fixture: Fixture) {
    let expectations = fixture.expectations();
    let later = Time(expectations.at.0 + 370 * 24 * 3_600_000);
    if !isolated::enter(module_path!(), test, later) {
        return;
    }
    let cluster = DevCluster::reopen(&binary(), &fixture.archive("-clean"), &[]).await;
    let is_due = |key: &&Value| {
        let destroyed = key["destroy_at"].as_str().map(str::parse::<Time>);
        destroyed.is_some_and(|at| at.expect("a time") <= later)
    };
    let due: Vec<_> = expectations.keys.iter().filter(is_due).collect();
    assert!(!due.is_empty(), "nothing is due");
    for key in due {
        let name = key["name"].as_str().expect("the key has a name");
        let deadline = Instant::now() + Duration::from_mins(1);
        while cluster.client().key(name).await.expect("the key exists").state != KeyState::Destroyed
        {
            assert!(Instant::now() < deadline, "{name} is not destroyed");
            sleep(Duration::from_millis(50)).await;
        }
    }
    assert_eq!(
        count_verified(&cluster, &expectations, &expectations.values).await,
        expectations.values.len()
    );
    await_same_state(&cluster).await;
}

/// Restores a backup made by an earlier release, together with the list of revoked keys and the
/// recovery key shares that the same release wrote.
async fn backup_restores(test: &str, fixture: Fixture) {
    let expectations = fixture.expectations();
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    let scratch = tempfile::tempdir().expect("a folder");
    let data = fixture.archive("-clean").unpack(scratch.path());
    let beside = data.join("beside");
    let backup = beside.join("whole.backup");
    let identity = beside.join("second.key");
    let mut verify = Command::new(binary());
    verify.args(["-o", "json", "backup", "verify"]).arg(&backup).arg("--identity").arg(&identity);
    let report: Value = serde_json::from_str(&succeeded(run(&mut verify).await)).expect("JSON");
    assert_eq!(report["cluster_id"], expectations.cluster["cluster_id"], "{report}");
    assert_eq!(
        report["keys"],
        expectations.keys.len() - expectations.created_after_backup.len(),
        "{report}"
    );

    let mut drill = Command::new(binary());
    drill.args(["-o", "json", "backup", "drill"]).arg(&backup).arg("--identity").arg(&identity);
    drill.arg("--share").args(shares(&beside.join("kit")));
    let drilled: Value = serde_json::from_str(&succeeded(run(&mut drill).await)).expect("JSON");
    assert_eq!(drilled["keys"], report["keys"], "{drilled}");
    assert_eq!(drilled["kit"], report["recovery_kits"][0]["id"], "{report}");

    restore_and_decrypt(&expectations, &data, &[]).await;
    restore_and_decrypt(&expectations, &data, &["--suspend-credentials"]).await;
}

/// Restores the later backup of release 0.4, which has its CAs and the other records of format 6.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_format_6_restores() {
    let expectations = EMBEDDED_0_4.expectations();
    if !isolated::enter(module_path!(), "a_backup_of_format_6_restores", expectations.at) {
        return;
    }
    let scratch = tempfile::tempdir().expect("a folder");
    let data = EMBEDDED_0_4.archive("-clean").unpack(scratch.path());
    let options = ["--suspend-credentials"];
    let (client, _server) = start_restored(&data, "format6.backup", scratch.path(), &options).await;
    let values = &expectations.values;
    assert_eq!(
        decrypt_all(std::slice::from_ref(&client), &expectations, values).await,
        values.len()
    );
    let all = wire::ResumeCredentials { all: true, ..Default::default() };
    client.resume_credentials(&all).await.expect("the cluster has format 6");
    let root = TestCaller { client, principal: String::new() };
    for key in &expectations.keys {
        let name = key["name"].as_str().expect("the key has a name");
        let restored = root.call(&format!("GET /v1/keys/{name}")).await.ok();
        for field in ["id", "state"] {
            assert_eq!(restored[field], key[field], "{field} of {name}");
        }
    }
    expectations.ca.as_ref().expect("the release has a CA").assert_holds(&root).await;
}

/// Restores a backup folder of release 0.5. Only its increments have the keys `linked`, `chained`
/// and `chained-off`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_increments_of_0_5_restore() {
    let expectations = EMBEDDED_0_5.expectations();
    if !isolated::enter(module_path!(), "the_increments_of_0_5_restore", expectations.at) {
        return;
    }
    let scratch = tempfile::tempdir().expect("a folder");
    let data = EMBEDDED_0_5.archive("-clean").unpack(scratch.path());
    let (client, _server) = start_restored(&data, "chain", scratch.path(), &[]).await;
    let values = &expectations.values;
    assert_eq!(
        decrypt_all(std::slice::from_ref(&client), &expectations, values).await,
        values.len()
    );
    let root = TestCaller { client, principal: String::new() };
    assert!(!expectations.chain.is_empty(), "the fixture has no ciphertexts of `chained`");
    for ciphertext in &expectations.chain {
        root.send("POST /v1/keys/chained/decrypt", json!({"ciphertext": ciphertext})).await.ok();
    }
    for key in &expectations.keys {
        let name = key["name"].as_str().expect("the key has a name");
        let restored = root.call(&format!("GET /v1/keys/{name}")).await.ok();
        for field in ["id", "state", "link"] {
            assert_eq!(restored[field], key[field], "{field} of {name}");
        }
    }
    let probe = expectations.probes.iter().find(|probe| probe.path == "/v1/keys/linked/verify");
    probe.expect("the release signed with the linked key").assert_holds(&root).await;
}

/// Restores a backup from the archive's `beside` folder onto a new node in `scratch`, and starts it.
async fn start_restored(
    data: &Path,
    backup: &str,
    scratch: &Path,
    options: &[&str],
) -> (Client, JoiningNode) {
    let beside = data.join("beside");
    let backup = beside.join(backup);
    let identity = beside.join("second.key");
    let node_files = NodeFiles::create(&scratch.join("r1"), "r1", Hsm::Embedded);
    let mut restore = Command::new(binary());
    restore.arg("restore").arg("--config").arg(&node_files.config).arg("--from").arg(&backup);
    restore.arg("--identity").arg(identity);
    restore.arg("--tombstones").arg(beside.join("tombstones"));
    restore.arg("--operator-key").arg(data.join("operator.pem"));
    restore.args(["--reason", "to see that it opens"]).args(options);
    for share in &shares(&beside.join("kit"))[1..] {
        restore.arg("--kit-share").arg(share);
    }
    let restored: Value = serde_json::from_str(&succeeded(run(&mut restore).await)).expect("JSON");
    let field = |name: &str| restored[name].as_str().expect("a string").to_owned();
    let address = node_files.listen_addresses[0].to_string();
    let server = node_files.start();
    let builder = Client::builder([address]).ca_pem(field("ca")).token(field("token"));
    let client = builder.build().expect("a client");
    let deadline = Instant::now() + Duration::from_mins(1);
    while let Err(error) = client.cluster().await {
        assert!(Instant::now() < deadline, "{error}");
        sleep(Duration::from_millis(50)).await;
    }
    (client, server)
}

async fn restore_and_decrypt(expectations: &Expectations, data: &Path, options: &[&str]) {
    let scratch = tempfile::tempdir().expect("a folder");
    let (client, server) = start_restored(data, "whole.backup", scratch.path(), options).await;
    let mut values = expectations.values.clone();
    values.retain(|[key, ..]| !expectations.created_after_backup.contains(key));
    assert_eq!(
        decrypt_all(std::slice::from_ref(&client), expectations, &values).await,
        values.len()
    );
    let last_destruction = client.cluster().await.expect("the status").last_destruction;
    assert!(
        last_destruction.as_ref().is_none_or(|last| last.at < expectations.at),
        "{last_destruction:?}"
    );
    let user = client.with_token(&expectations.tokens.user).expect("a token");
    assert_eq!(user.whoami().await.unwrap_err().code(), Some(wire::Code::Unauthenticated));
    if !options.is_empty() {
        let all = wire::ResumeCredentials { all: true, ..Default::default() };
        client.resume_credentials(&all).await.expect("the cluster has format 6");
        assert_ne!(user.whoami().await.expect("the old token works").bindings, []);
    }
    if let Some(backup) = &expectations.key_backup {
        // This key is newer than the cluster backup, so it can only be restored from its single-key
        // backup.
        let root = TestCaller { client, principal: String::new() };
        root.call("GET /v1/keys/ed25519").await.assert_code("not_found");
        root.send("POST /v1/keys/restore", json!({"backup": backup})).await.ok();
        let probe =
            expectations.probes.iter().find(|probe| probe.path == "/v1/keys/ed25519/verify");
        probe.expect("the release signed with the key").assert_holds(&root).await;
    }
    drop(server);
}

/// Waits until all nodes are at the same log index, asserting that equal indexes have equal state
/// digests.
pub(crate) async fn await_same_state(cluster: &DevCluster) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let status = cluster.status().await;
        let digests: Vec<_> =
            status.nodes.iter().filter_map(|node| node.state_digest.as_ref()).collect();
        for (one, other) in digests.iter().zip(digests.iter().skip(1)) {
            assert!(one.index != other.index || one.value == other.value, "{digests:?}");
        }
        if digests.len() == cluster.nodes.len()
            && digests.iter().all(|digest| digest.index == digests[0].index)
        {
            return;
        }
        assert!(Instant::now() < deadline, "never at one index: {digests:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until a cluster whose nodes have all been upgraded switches its replicated state to the
/// newest format version.
pub(crate) async fn await_newest_format(cluster: &DevCluster) {
    until_status(cluster, "the newest format", Duration::from_secs(30), |status| {
        let newest = status.nodes.iter().filter_map(|node| node.format_max).max();
        status.format_switch.is_none() && newest == Some(status.format)
    })
    .await;
}

/// Checks that tokens from release 0.1 keep their permissions after an upgrade: the operator can
/// still grant any role, and the user is limited to the `default` namespace.
async fn old_tokens_keep_their_permissions(cluster: &DevCluster, operator: &str, user: &str) {
    let root = TestCaller::root(cluster);
    let operator = root.with_token(operator);
    let user = root.with_token(user);
    assert_eq!(root.call("GET /v1/cluster/settings").await.ok()["minting"], "open");
    let bindings = async |who: &TestCaller| {
        let caller: Caller =
            serde_json::from_value(who.call("GET /v1/auth/self").await.ok()).unwrap();
        let line = |it: &Binding| format!("{} {} {}", it.role, it.scope, it.inherited);
        caller.bindings.iter().map(line).collect::<BTreeSet<_>>()
    };
    let inherited = ["admin cluster true", "operator cluster false"].map(String::from).into();
    eventually("the operator inherits `admin`", async || bindings(&operator).await == inherited)
        .await;
    assert_eq!(bindings(&user).await, ["user namespace:default false".to_owned()].into());

    root.key("default", json!({"name": "upgraded"})).await;
    let minted = operator.send("POST /v1/tokens", json!({"name": "t", "roles": ["user"]})).await;
    root.with_token_from(&minted.ok()).encrypt("default", "upgraded").await.ok();
    user.encrypt("default", "upgraded").await.ok();
    root.namespace("later").await;
    user.encrypt("later", "k").await.assert_code("forbidden");
    root.encrypt("later", "k").await.ok();

    let admins = root.call("GET /v1/cluster/bindings?role=admin").await.ok();
    let mut admins = admins["bindings"].as_array().unwrap().iter();
    let binding = admins.find(|it| it["subject"] == operator.principal).expect("it is listed");
    operator.call("GET /v1/cluster/policies").await.ok();
    root.call(&format!("DELETE /v1/cluster/bindings/{}", binding["id"].as_str().unwrap()))
        .await
        .ok();
    operator.call("GET /v1/cluster/policies").await.assert_code("forbidden");
    operator.call("GET /v1/cluster").await.ok();
}

async fn assert_kit_and_file_decrypt(cluster: &DevCluster) {
    let shares = shares(&cluster.data().join("beside/kit"));
    let [_, second, third] = &shares[..] else { panic!("three shares: {shares:?}") };
    let drill = ["recovery-kit", "drill", "--share", text(second), "--share", text(third)];
    succeeded(cluster.run_cli(&drill).await);

    let sealed = cluster.data().join("beside/plan.sealed");
    let plain = "beside/plan.txt";
    if !sealed.exists() {
        return;
    }
    let out = cluster.folder().join("plan");
    succeeded(cluster.run_cli(&["decrypt", text(&sealed), "--out", text(&out)]).await);
    let same =
        fs::read(out).expect("written") == fs::read(cluster.data().join(plain)).expect("kept");
    assert!(same, "the file decrypted to the wrong plaintext");
}

/// Adds a node to the cluster with a join token that an earlier release issued. If the join needs
/// approval, signs it with the operator key saved from that release.
async fn a_node_joins(cluster: &DevCluster, name: &str, token: &str, approved: bool) {
    let new_node = cluster.start_joining_node(name).await;
    let approve = async {
        let deadline = Instant::now() + Duration::from_mins(1);
        while approved && cluster.client().joins().await.expect("the node responds").is_empty() {
            assert!(Instant::now() < deadline, "no join request arrived");
            sleep(Duration::from_millis(50)).await;
        }
        if approved {
            let key = text(&cluster.operator_key);
            let approve = ["cluster", "approve", name, "--yes", "--operator-key", key];
            succeeded(cluster.run_cli(&approve).await);
        }
    };
    let (joined, ()) = tokio::join!(new_node.join(cluster, token), approve);
    succeeded(joined);
}

fn shares(kit: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> =
        fs::read_dir(kit).expect("the kit").map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    files
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

fn succeeded(output: Output) -> String {
    assert!(output.status.success(), "{}", output_text(&output));
    String::from_utf8(output.stdout).expect("text")
}
