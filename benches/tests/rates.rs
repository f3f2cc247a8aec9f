//! Smoke tests that run the benchmarks at their smallest size, without checking the measured
//! values.

use std::process::Command;

#[test]
fn capacity_reports_its_figures() {
    let figures = [
        "encrypt with aes-256-gcm: leader's CPU time, any to leader",
        "sign with rsa-2048, any: projected requests/s per core on 3, 5, 7 machines",
    ];
    assert_reports(&mut benchmark("capacity"), &figures);
}

#[test]
fn growth_reports_its_figures() {
    let figures =
        ["any, 7 nodes: rate relative to three", "leader, 5 nodes: rate relative to three"];
    assert_reports(&mut benchmark("growth"), &figures);
}

#[test]
fn keys_in_use_reports_its_figures() {
    assert_reports(&mut benchmark("keys-in-use"), &["100 keys: rate relative to one key"]);
}

#[test]
fn against_previous_reports_its_figures() {
    let figures = [
        "256 callers on followers, CPU us on the leader: ratio, control",
        "KEK rotation, SoftHSM: time ratio",
    ];
    assert_reports(&mut benchmark("against-previous"), &figures);
}

#[test]
fn overload_reports_its_figures() {
    let figures = [
        "beside all kinds: quiet p99 ratio",
        "signatures at four times the capacity: share of the capacity",
    ];
    assert_reports(&mut benchmark("overload"), &figures);
}

#[test]
fn slow_failover_reports_its_figures() {
    assert_reports(&mut benchmark("slow-failover"), &["syncs of 1000 ms: seconds"]);
}

#[test]
fn kmip_reports_its_figures() {
    assert_reports(&mut benchmark("kmip"), &["Get/s, ratio", "Locate by name: ms"]);
}

#[test]
fn local_encryption_reports_its_figures() {
    let figures = ["strongroom encrypt, six bytes: µs, µs of the baseline, ratio"];
    assert_reports(&mut benchmark("local-encryption"), &figures);
}

#[test]
fn commands_reports_its_figures() {
    assert_reports(&mut benchmark("commands"), &["key list: ms, ms at ten times the size"]);
}

#[test]
fn pkcs11_reports_its_figures() {
    let figures = ["ecdsa-p256: library over API", "stripped library: bytes"];
    assert_reports(&mut benchmark("pkcs11"), &figures);
}

#[test]
fn linked_signing_reports_its_figures() {
    let figures = [
        "control: rate relative to a direct caller",
        "three nodes: rate relative to a direct caller",
        "one node: rate relative to a direct caller",
    ];
    assert_reports(&mut benchmark("linked-signing"), &figures);
}

#[test]
fn issuing_reports_its_figures_beside_vault() {
    let figures = [
        "3 nodes: rate relative to Vault",
        "bytes of a snapshot before and after the certificates",
    ];
    assert_reports(&mut benchmark("issuing"), &figures);
}

#[test]
fn xks_handover_reports_its_figures() {
    let figures = ["transfers, calls, failures", "median and slowest call: ms"];
    assert_reports(&mut benchmark("xks-handover"), &figures);
}

#[test]
fn protocol_cost_reports_its_figures() {
    assert_reports(
        &mut benchmark("protocol-cost"),
        &[
            "CPU per request, Vault API over native API",
            "CPU per request, AWS KMS API over native API",
            "CPU per request, XKS API over AWS KMS API",
        ],
    );
}

#[test]
fn latency_reports_its_figures_beside_vault() {
    let output = tempfile::tempdir().unwrap();
    let figures = [
        "idle node: resident MiB",
        "disk sync: ms",
        "1 against 1, encrypt, 1 caller: median relative to Vault",
        "3 against 3, create, 64 callers: CPU time relative to Vault",
    ];
    assert_reports(benchmark("latency").env("BENCH_OUTPUT", output.path()), &figures);
    assert!(std::fs::read_to_string(output.path().join("latency.svg")).unwrap().contains("Vault"));
}

/// Smoke-tests the authorization benchmark, which has its own assertions: Cedar policies must be
/// enforced, and every invalid API token must get a 401.
#[test]
fn access_cost_reports_its_figures() {
    let figures = [
        "source and label, one node: ratio by CPU second",
        "aad, three nodes: ratio by CPU second",
        "401 at the leader: median us of an unknown token, of a wrong secret",
        "401 at the follower: median us of an unknown token, of a wrong secret",
    ];
    assert_reports(&mut benchmark("access-cost"), &figures);
}

/// Smoke-tests the benchmark with many principals, which has its own assertions on who may encrypt
/// and on how many items each list endpoint returns.
#[test]
fn access_scale_reports_its_figures() {
    let figures = ["from the start after a kill to the first encryption", "resident MiB at most"];
    assert_reports(&mut benchmark("access-scale"), &figures);
}

#[test]
fn past_access_reports_its_figures() {
    assert_reports(&mut benchmark("past_access"), &["who could use one key: s"]);
}

#[test]
fn console_reports_its_figures() {
    let figures =
        ["overview: ms", "evidence report: s", "Encrypt/s with three live pages open, ratio"];
    assert_reports(&mut benchmark("console"), &figures);
}

#[test]
fn large_node_reports_its_figures() {
    let figures = ["this build: start to first decryption, s", "restore: peak MiB"];
    assert_reports(&mut benchmark("large-node"), &figures);
}

#[test]
fn backup_cost_reports_its_figures() {
    let figures = [
        "create and first use, backup_before_use minus continuous backup: ms",
        "encrypt, backup_before_use over no backup: requests/s",
        "idle: increments",
    ];
    assert_reports(&mut benchmark("backup-cost"), &figures);
}

#[test]
fn large_backup_reports_its_figures() {
    let figures = ["large over small: bytes of an increment", "drill: peak MiB", "restore: s"];
    assert_reports(&mut benchmark("large-backup"), &figures);
}

#[test]
fn many_keys_reports_its_figures() {
    let figures = [
        "start to first encryption: s",
        "sorted listing: peak MiB",
        "increment: s",
        "KEK rotation: s",
    ];
    assert_reports(&mut benchmark("many-keys"), &figures);
}

#[test]
fn sites_measures_every_layout() {
    let figures = [
        "one site and a stopped standby, 1 caller: relative to one site",
        "two sites and an arbiter, one site lost, steady 200/s: median ms",
        "leader's site silent while the other site lags: s until encryption resumes",
    ];
    assert_reports(&mut benchmark("sites"), &figures);
}

fn benchmark(name: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-bench"));
    command.arg(name);
    command
}

fn assert_reports(measurement: &mut Command, figures: &[&str]) {
    let output = measurement.output().expect("startup succeeds");
    let text = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}\n{stderr}");
    for figure in figures {
        assert!(text.contains(&format!("FIGURE {figure} = ")), "no {figure} in {text}");
    }
}
