//! Helpers shared by the audit log tests.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::{Client, Request};
use futures_util::{StreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use wire::AuditEntry;

/// Sends a write request, and returns the response and the index of its audit record.
pub(crate) async fn change(
    client: &Client,
    method: Method,
    path: &str,
    body: Value,
) -> (Value, u64) {
    let request = Request::change(method, path).unwrap();
    let request = if body.is_null() { request } else { request.json(&body).unwrap() };
    let response = client.call::<Value>(request).await.unwrap();
    (response.value, response.head.leaf.expect("a change has a receipt"))
}

pub(crate) fn encrypt() -> Request {
    Request::usage("/v1/keys/k/encrypt")
        .json(&json!({"plaintext": "aGk=", "aad": "dGVuYW50"}))
        .unwrap()
}

pub(crate) async fn each_entry(client: &Client, mut visit: impl FnMut(AuditEntry)) {
    let mut token = None;
    loop {
        let query = [
            ("order", Some("oldest".into())),
            ("page_size", Some("1000".into())),
            ("page_token", token),
        ];
        let page = client.audit_entries(&query).await.unwrap();
        page.entries.into_iter().for_each(&mut visit);
        token = page.next_page_token;
        if token.is_none() {
            return;
        }
    }
}

/// Runs a `strongroom` command in the cluster's directory, checks its exit code and returns its
/// output.
#[track_caller]
pub(crate) fn run_cli(cluster: &DevCluster, line: &str, code: i32) -> String {
    let output = command(cluster, line).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}

/// Starts a long-running command, returns the first line of its stderr and kills it.
pub(crate) fn first_warning(cluster: &DevCluster, line: &str) -> String {
    let mut command = command(cluster, line);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let (stderr, (sender, receiver)) =
        (BufReader::new(child.stderr.take().unwrap()), mpsc::channel());
    tokio::task::spawn_blocking(move || sender.send(stderr.lines().next()));
    let warning = receiver.recv_timeout(Duration::from_mins(1));
    child.kill().unwrap();
    child.wait().unwrap();
    warning.expect("it warns").expect("it does not end silently").unwrap()
}

fn command(cluster: &DevCluster, line: &str) -> Command {
    let mut command = Command::new(chaos_tests::dev_cluster::binary());
    command
        .args(line.split(' '))
        .current_dir(cluster.folder())
        .env("STRONGROOM_ADDR", &cluster.nodes[*cluster.alive().last().unwrap_or(&0)].address)
        .env("STRONGROOM_TOKEN", &cluster.token)
        .env("STRONGROOM_CACERT", &cluster.ca);
    command
}

/// Returns cluster options with audit log segments of only 256 records.
pub(crate) fn small_segments(nodes: usize) -> ClusterOptions {
    ClusterOptions { nodes, segment_leaves: 256, ..ClusterOptions::default() }
}

/// Starts a cluster, creates key `k` and encrypts with it `count` times.
pub(crate) async fn start_with_encrypts(options: &ClusterOptions, count: usize) -> DevCluster {
    let cluster = DevCluster::start(options).await;
    run_cli(&cluster, "key create k", 0);
    encrypt_times(&cluster, count).await;
    cluster
}

/// Encrypts `count` times with key `k`, and returns the highest audit record index.
pub(crate) async fn encrypt_times(cluster: &DevCluster, count: usize) -> u64 {
    let client = cluster.client().starting_at(cluster.leader().await);
    let used =
        stream::iter(0..count).map(|_| client.call::<Value>(encrypt())).buffer_unordered(200);
    used.fold(0, async |last, response| response.unwrap().head.leaf.expect("a receipt").max(last))
        .await
}

pub(crate) async fn eventually(description: &str, condition: impl AsyncFn() -> bool) {
    eventually_within(Duration::from_mins(1), description, condition).await;
}

pub(crate) async fn eventually_within(
    limit: Duration,
    description: &str,
    condition: impl AsyncFn() -> bool,
) {
    let deadline = Instant::now() + limit;
    while !condition().await {
        assert!(Instant::now() < deadline, "{description}: not within {limit:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until every running node has a complete copy of the audit log.
pub(crate) async fn await_copies(cluster: &DevCluster) {
    let client = cluster.client();
    let running = cluster.alive().len() as u64;
    eventually("all copies", async || client.audit().await.unwrap().copies == running).await;
}
