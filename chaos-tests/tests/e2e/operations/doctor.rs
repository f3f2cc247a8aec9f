//! Provokes the findings of `doctor` on real clusters, and runs their fixes as they are printed.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::output_text;
use chaos_tests::terminal::run_with_input;
use client::Client;
use serde_json::{Value, json};
use wire::{DrillResult, Finding, Findings, Minting, Severity};

use crate::e2e::approvals::{Team, approve, held};
use crate::e2e::support::audit::eventually;
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node, request, statement};
use crate::e2e::support::metric;

/// Runs `doctor`, and checks that its exit code agrees with its findings.
async fn doctor(cluster: &DevCluster) -> Vec<Finding> {
    let output = cluster.run_cli(&["doctor", "-o", "json"]).await;
    let Findings { findings } = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", output_text(&output)));
    let is_serious = findings.iter().any(|finding| finding.severity == Severity::Serious);
    assert_eq!(output.status.code(), Some(is_serious.into()), "{findings:?}");
    findings
}

async fn find(cluster: &DevCluster, id: &str) -> Option<Finding> {
    doctor(cluster).await.into_iter().find(|finding| finding.id == id)
}

async fn await_finding(cluster: &DevCluster, id: &str) {
    eventually(id, async || find(cluster, id).await.is_some()).await;
}

/// Types a script into a shell on a terminal, confirms any question, and returns the output.
fn shell(cluster: &DevCluster, script: &str) -> String {
    let cli = cluster.cli_command(&[]);
    let variables = cli.as_std().get_envs().filter_map(|(name, value)| Some((name, value?)));
    let mut command = Command::new("sh");
    command.envs(variables).env("PROGRAM", binary()).current_dir(cluster.folder());
    command.arg("-c").arg(format!("strongroom() {{ \"$PROGRAM\" \"$@\"; }}\n{script}"));
    let (status, output) = run_with_input(command, "yes");
    assert!(status.success(), "{script}: {output}");
    output
}

async fn fix(cluster: &DevCluster, id: &str) {
    shell(cluster, &find(cluster, id).await.unwrap_or_else(|| panic!("{id} is missing")).fix);
    eventually(&format!("{id} is fixed"), async || find(cluster, id).await.is_none()).await;
}

/// Returns the details of the audit records of one kind of backup, newest first.
async fn backup_records(client: &Client, kind: &str) -> Vec<BTreeMap<String, String>> {
    let query = [("action", Some("record_backup".to_owned()))];
    let entries = client.audit_entries(&query).await.unwrap().entries;
    entries
        .into_iter()
        .map(|entry| entry.details)
        .filter(|details| details["kind"] == kind)
        .collect()
}

async fn await_metric(cluster: &DevCluster, name: &str, expected: u64) {
    eventually(name, async || {
        metric(cluster, cluster.leader().await, name).await == Some(expected)
    })
    .await;
}

fn read(cluster: &DevCluster, file: &str) -> String {
    fs::read_to_string(cluster.folder().join(file)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_fixes_make_a_new_cluster_fit_for_production() {
    let options = ClusterOptions { zones: &["a", "b", "c"], ..ClusterOptions::three_nodes() };
    let mut cluster = DevCluster::start(&options).await;
    fs::copy(&cluster.operator_key, cluster.folder().join("operator.pem")).unwrap();
    // The first node serves the commands, and a follower must send its records to the leader.
    cluster.make_leader(1).await;
    await_metric(&cluster, "strongroom_recovery_kits", 0).await;
    for id in [
        "no_backup",
        "operator_threshold",
        "no_recovery_kit",
        "open_minting",
        "development_mode",
        "no_audit_sink",
    ] {
        fix(&cluster, id).await;
    }
    await_metric(&cluster, "strongroom_recovery_kits", 1).await;
    eventually("all keys are rewrapped", async || {
        let kek = cluster.status().await.kek;
        kek.rewrapped == kek.total
    })
    .await;
    fix(&cluster, "backup_not_covered").await;
    fix(&cluster, "no_drill").await;
    check_records_and_report(&cluster).await;

    let output = shell(&cluster, &find(&cluster, "bootstrap_token").await.unwrap().fix);
    cluster.token = output.split_whitespace().find(|word| word.starts_with("sr.")).unwrap().into();
    let tokens = cluster.client().tokens(&wire::Page::default()).await.unwrap().tokens;
    let roles = tokens.iter().map(|token| token.bindings.len());
    assert_eq!(roles.collect::<Vec<_>>(), [3, 3], "no token may have every role: {tokens:?}");
    let left = doctor(&cluster).await;
    let ids: Vec<_> = left.iter().map(|finding| (&*finding.id, finding.severity)).collect();
    assert_eq!(ids, [("software_hsm", Severity::Warning)], "{left:?}");
    assert!(left[0].message.contains("n1, n2, n3"), "{left:?}");

    cluster.kill(2);
    assert!(find(&cluster, "node_down").await.unwrap().message.contains("n3"));
    assert_eq!(find(&cluster, "fault_tolerance").await.unwrap().severity, Severity::Serious);
}

/// The drill decrypted the backup, so it is an independent witness for the backup's record.
async fn check_records_and_report(cluster: &DevCluster) {
    shell(
        cluster,
        "strongroom report --out report && strongroom cluster operators > trusted.pem && \
         strongroom report verify report --operators trusted.pem",
    );
    let mut report: Value = serde_json::from_str(&read(cluster, "report/report.json")).unwrap();
    let drill: wire::Drill =
        serde_json::from_value(report["report"]["cluster"]["last_drill"].take()).unwrap();
    assert!(drill.passed && read(cluster, "report/report.html").contains("passed, as reported"));

    let records = backup_records(&cluster.client(), "download").await;
    let [covered, first] = &records[..] else { panic!("{records:?}") };
    assert_eq!(["file", "kits", "name"].map(|name| &*first[name]), ["backup.age", "", "n1"]);
    let DrillResult { cluster_id, index, state_digest, kit, .. } = drill.result.clone();
    assert_eq!(
        ["cluster", "index", "state_digest", "kits"].map(|name| covered[name].clone()),
        [cluster_id, index.to_string(), state_digest, kit.unwrap()]
    );

    let failed = DrillResult { failure: Some("a share is lost".into()), ..drill.result };
    assert!(!cluster.client().record_drill(&failed).await.unwrap().passed);
    fix(cluster, "drill_failed").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_credentials_are_named_only_to_their_readers() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    root.namespace("shop").await;
    let certificate = json!({"name": "-payroll's $(exit 1)", "roles": ["user"], "ttl": "3d"});
    root.send("POST /v1/namespaces/shop/client-certificates", certificate).await.ok();
    // Vault's API can shorten a token's remaining time, which saves waiting for 89 days.
    for mut token in [
        json!({"name": "billing", "roles": ["user"], "ttl": "90d"}),
        json!({"name": "job", "roles": ["user"], "ttl": "24h"}),
        json!({"name": "child", "roles": ["user"], "ttl": "48h", "parent": "self"}),
    ] {
        token["renewable"] = true.into();
        let token = root.send("POST /v1/tokens", token).await.ok();
        let body = json!({"accessor": token["id"], "increment": "1h"});
        let shorten = request("POST /v1/auth/token/renew-accessor", &body);
        assert_eq!(cluster.vault(0).send(shorten).await.unwrap().status, 200);
    }
    await_metric(&cluster, "strongroom_credentials_expiring", 2).await;
    let url = format!("http://{}/no-such-hook", cluster.nodes[0].admin_address);
    let sink = json!({"id": "siem", "kind": "webhook", "options": {"url": url, "secret": "s"}});
    root.send("POST /v1/audit/sinks", sink).await.ok();
    await_finding(&cluster, "audit_sink_failing").await;

    let monitor = root.token("default", &[]).await;
    let policy = statement("permit", &monitor.principal, "show_cluster", "");
    root.put_policy(CLUSTER, "monitor", &policy).await.ok();
    let full = root.call("GET /v1/cluster/findings").await.ok().to_string();
    let limited = monitor.call("GET /v1/cluster/findings").await.ok().to_string();
    for name in ["shop", "payroll", "billing", "siem", root.id()] {
        assert!(full.contains(name) && !limited.contains(name), "{name}: {full}\n{limited}");
    }
    assert!(limited.contains("2 credentials"), "{limited}");

    fix(&cluster, "expiring_certificate").await;
    fix(&cluster, "expiring_credential").await;
    await_metric(&cluster, "strongroom_credentials_expiring", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_backups_are_recorded_also_if_a_node_only_finds_them() {
    let mut cluster = one_node(Minting::Open).await;
    let lineage = cluster.status().await.lineage_id;
    let old = format!("strongroom-{}-20200101T000000Z-{:020}.age", &lineage[..8], 1);
    shell(&cluster, &format!("mkdir backups && touch backups/{old}"));
    shell(&cluster, "strongroom backup keygen --out backup.key > backup.pub");
    let folder = cluster.folder().join("backups");
    let section = format!(
        "\n[backup]\ninterval = '1s'\nfolder = '{}'\nrecipients = ['{}']\n",
        folder.display(),
        read(&cluster, "backup.pub").trim()
    );
    cluster.reconfigure(0, |config| config + &section).await;
    eventually("both backups are recorded", async || {
        let records = backup_records(&cluster.client(), "scheduled").await;
        let (made, found): (Vec<_>, Vec<_>) =
            records.iter().partition(|record| record.contains_key("state_digest"));
        made.iter().any(|record| folder.join(&record["file"]).exists())
            && found.iter().map(|record| &record["file"]).eq([&old])
    })
    .await;
    assert_eq!(find(&cluster, "no_backup").await, None);

    fs::rename(&folder, cluster.folder().join("unmounted")).unwrap();
    await_finding(&cluster, "backup_failed").await;
    await_finding(&cluster, "node_warning").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_counts_as_waiting_until_it_is_approved() {
    let team = Team::start(1).await;
    team.ann.key("default", json!({"name": "k"})).await;
    team.enable_dual_control();
    let request = held(team.ann.send("POST /v1/keys/k/schedule-destruction", json!({})).await);
    await_metric(&team.cluster, "strongroom_approvals_waiting", 1).await;
    eventually("the request ages", async || {
        metric(&team.cluster, 0, "strongroom_approvals_oldest_age_seconds").await > Some(0)
    })
    .await;
    approve(&team.bob, &request).await.ok();
    await_metric(&team.cluster, "strongroom_approvals_waiting", 0).await;
}

/// For the restore test: the restored backup is known, but the new cluster needs one of its own.
pub(super) async fn await_record_after_a_restore(client: &Client, old_cluster: &str) {
    eventually("the restored backup is recorded once", async || {
        backup_records(client, "restored")
            .await
            .iter()
            .map(|record| &record["cluster"])
            .eq([old_cluster])
    })
    .await;
    let findings = client.findings().await.unwrap().findings;
    assert!(findings.iter().any(|finding| finding.id == "no_backup"), "{findings:?}");
}
