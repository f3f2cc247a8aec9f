//! Compares the rate of RSA-3072 signatures through a linked key with that of a direct PKCS#11
//! caller, which has as many sessions on the same SoftHSM token. The control is a second direct
//! caller, whose ratio shows the noise.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `BENCH_SESSIONS`. With 5
//! or more rounds, a missed threshold fails the run.

use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use benches::child;
use benches::cluster::{env_or, set_serve_on, target};
use benches::load::{LoadTarget, Pacing, Workload};
use benches::report::{Spread, rate, report_thresholds};
use benches::token::BenchToken;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, SigningToken};
use chaos_tests::joining_node::output_text;
use cryptoki::mechanism::Mechanism;
use serde_json::{Value, json};
use wire::{Bytes64, ServeOn};

const TOKEN: &str = "release";
const SIDES: [&str; 4] = ["direct caller", "control", "three nodes", "one node"];
/// Requests also wait for their audit records, so it takes several callers to keep a session busy.
const CALLERS_PER_SESSION: usize = 4;
/// The length of an encoded SHA-256 digest, which is what a node sends to the token.
const DIGEST_INFO_BYTES: usize = 51;
const ROUNDS_FULL: usize = 5;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let sessions = env_or("BENCH_SESSIONS", 4_usize);
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    if let Some((_, token)) = BenchToken::from_args() {
        println!("{}", sign_directly(&token, sessions, duration));
        return ExitCode::SUCCESS;
    }
    let token = SigningToken::create(TOKEN).expect("a token");
    token.generate("rsa:3072", "k", "01").expect("a key");
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("pin"), SigningToken::PIN).expect("written");
    let three_nodes = start_cluster(&token, 3, sessions).await;
    let one_node = start_cluster(&token, 1, sessions).await;

    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let mut rates = SIDES.map(|_| Vec::new());
    for round in 0..rounds {
        // Rotate the order, so that drift affects all sides alike.
        for side in (0..SIDES.len()).map(|place| (place + round) % SIDES.len()) {
            rates[side].push(match side {
                0 | 1 => direct_rate(&token, folder.path()),
                2 => linked_rate(&target(&three_nodes), sessions, duration).await,
                _ => linked_rate(&target(&one_node), sessions, duration).await,
            });
        }
    }
    println!("FIGURE sessions = {sessions}");
    for (side, rates) in SIDES.iter().zip(&rates) {
        println!("FIGURE {side}: signatures/s = {}", Spread::of(rates.iter().copied()).format(0));
    }
    let ratio = |side: usize| {
        Spread::of(rates[side].iter().zip(&rates[0]).map(|(measured, direct)| measured / direct))
    };
    for (side, name) in SIDES.iter().enumerate().skip(1) {
        println!("FIGURE {name}: rate relative to a direct caller = {}", ratio(side).format(2));
    }
    let thresholds =
        [("three nodes reach at least 0.7 of a direct caller's rate", ratio(2).median >= 0.7)];
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}

/// Starts a cluster in which the key `k` is linked.
async fn start_cluster(token: &SigningToken, nodes: usize, sessions: usize) -> DevCluster {
    let mut cluster =
        DevCluster::start(&ClusterOptions { nodes, ..ClusterOptions::default() }).await;
    // If followers signed too, the cluster would use more sessions than the direct caller.
    set_serve_on(&cluster, ServeOn::Leader).await;
    let settings = format!("namespaces = [\"default\"]\nsessions = {sessions}");
    let section = |node: &str| {
        token.section_with(&format!("{node}-of-{nodes}"), &settings).expect("the node's files")
    };
    cluster.restart_with_sections(section).await;
    for node in 0..nodes {
        cluster.await_signing_token(node, true).await;
    }
    let link = json!({"link": {"token": TOKEN, "object": "k"}});
    let _: Value = target(&cluster).post_json("/v1/keys/k/link", &link).await;
    cluster
}

async fn linked_rate(target: &LoadTarget, sessions: usize, duration: Duration) -> f64 {
    let body = json!({"message": Bytes64(vec![7; 64]), "scheme": "rsa-pkcs1-sha256"});
    let load = Workload::same(target, "/v1/keys/k/sign", &body);
    rate(&target.drive(&load, Pacing::Closed, sessions * CALLERS_PER_SESSION, duration).await)
}

/// Runs [`sign_directly`] in a child process, because SoftHSM reads its settings from the environment.
fn direct_rate(token: &SigningToken, pin_folder: &Path) -> f64 {
    let mut command = child::command();
    command.arg("direct").arg(pin_folder).arg(token.module()).arg(TOKEN);
    let output = command.env("SOFTHSM2_CONF", token.softhsm2_conf()).output().expect("it starts");
    assert!(output.status.success(), "{}", output_text(&output));
    String::from_utf8_lossy(&output.stdout).trim().parse().expect("the child prints a rate")
}

fn sign_directly(token: &BenchToken, sessions: usize, duration: Duration) -> f64 {
    let token = token.log_in(sessions).expect("a PKCS#11 token");
    let key = token.private_key();
    token.rate_during(duration, |session| {
        session.sign(&Mechanism::RsaPkcs, key, &[7; DIGEST_INFO_BYTES]).expect("a signature");
    })
}
