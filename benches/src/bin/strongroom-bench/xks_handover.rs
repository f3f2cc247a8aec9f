//! Measures the slowest call of AWS's external key store while the leadership of three nodes is
//! transferred again and again. AWS gives up after 250 ms.
//!
//! Configure it with `BENCH_TRANSFERS`. With 10 or more transfers, a missed threshold fails the run.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use benches::cluster::env_or;
use benches::report::report_thresholds;
use chaos_tests::aws::{AwsCaller, Credentials, xks_request};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wire::{Algorithm, Bytes64, CreateKey};

const AWS_TIMEOUT: Duration = Duration::from_millis(250);
const CALLERS_PER_NODE: usize = 2;
/// With this pause, every node has a call in progress during most transfers.
const PAUSE: Duration = Duration::from_millis(5);
const TRANSFERS_FULL: usize = 10;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let client = cluster.client();
    let key = json!({"name": "external", "algorithm": Algorithm::Aes256Raw});
    let key: CreateKey = serde_json::from_value(key).expect("a request");
    client.create_key(&key).await.expect("a key");
    let credentials = Credentials::create_for_xks(&client, None).await.expect("an access key");
    let is_done = Arc::new(AtomicBool::new(false));
    let mut callers = Vec::new();
    for node in cluster.nodes.iter().cycle().take(CALLERS_PER_NODE * cluster.nodes.len()) {
        let endpoint = node.aws_endpoint.as_ref().expect("`dev` has the listener");
        let caller =
            AwsCaller::new(endpoint, &cluster.ca, Duration::from_secs(10)).expect("a client");
        callers.push(tokio::spawn(call_until(Arc::clone(&is_done), caller, credentials.clone())));
    }
    let transfers = env_or("BENCH_TRANSFERS", 2);
    for _ in 0..transfers {
        sleep(Duration::from_millis(700)).await;
        cluster.make_leader((cluster.leader().await + 1) % cluster.nodes.len()).await;
    }
    sleep(Duration::from_millis(700)).await;
    is_done.store(true, Relaxed);

    let mut calls = Vec::new();
    for caller in callers {
        calls.extend(caller.await.expect("a caller does not panic"));
    }
    calls.sort_unstable();
    let failures = calls.iter().filter(|(_, has_succeeded)| !has_succeeded).count();
    let [median, slowest] = [calls.len() / 2, calls.len() - 1].map(|place| calls[place].0);
    let [median_ms, slowest_ms] = [median, slowest].map(|time| time.as_secs_f64() * 1e3);
    println!("FIGURE transfers, calls, failures = {transfers}, {}, {failures}", calls.len());
    println!("FIGURE median and slowest call: ms = {median_ms:.1}, {slowest_ms:.1}");
    assert_eq!(failures, 0, "calls failed");
    let thresholds = [("no call takes more than 250 ms", slowest <= AWS_TIMEOUT)];
    report_thresholds(&thresholds, transfers >= TRANSFERS_FULL)
}

/// Encrypts and decrypts in turn, without retries. Returns each call's time, and whether it succeeded.
async fn call_until(
    is_done: Arc<AtomicBool>,
    caller: AwsCaller,
    credentials: Credentials,
) -> Vec<(Duration, bool)> {
    let mut calls = Vec::new();
    let mut ciphertext = None;
    while !is_done.load(Relaxed) {
        let (operation, fields) = match ciphertext.take() {
            Some(fields) => ("decrypt", fields),
            None => ("encrypt", json!({"plaintext": Bytes64(vec![7; 32])})),
        };
        let started_at = Instant::now();
        let sent = caller.send_xks(&credentials, xks_request("external", operation, fields)).await;
        let response = sent.ok().filter(|response| response.status == 200);
        calls.push((started_at.elapsed(), response.is_some()));
        let encrypted = response.filter(|_| operation == "encrypt");
        ciphertext = encrypted.and_then(|made| serde_json::from_slice::<Value>(&made.body).ok());
        sleep(PAUSE).await;
    }
    calls
}
