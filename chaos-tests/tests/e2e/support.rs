//! Helpers shared by the end-to-end tests: test sizes, polling, metrics and history checks.

pub(crate) mod audit;
pub(crate) mod callers;
pub(crate) mod faulty_member;
pub(crate) mod flood;
pub(crate) mod keys;
pub(crate) mod pytest;
pub(crate) mod shell;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::checks::{Verdict, linearizability, revocation};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::history::{Action, History, Outcome};
use chaos_tests::workload::{Load, Value, WorkloadTarget};
use model_types::LongWait;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wire::ClusterStatus;

/// Reads a number that scales a test, such as a count of keys or rounds, from the environment
/// variable `name`. Defaults to `small`.
pub(crate) fn size(name: &str, small: usize) -> usize {
    std::env::var(name).map_or(small, |size| {
        size.parse().unwrap_or_else(|_| panic!("{name} must be a number, got {size}"))
    })
}

/// Test runs speed up the server's long timers (see [`LongWait`]). Returns how long a timer that
/// lasts `seconds` in production takes in this run.
pub(crate) fn long_wait(seconds: u64) -> Duration {
    let divisor = u32::try_from(size(LongWait::DIVISOR_VARIABLE, 1)).expect("a small number");
    Duration::from_secs(seconds) / divisor
}

pub(crate) fn clients(small: usize) -> u32 {
    u32::try_from(size("CHAOS_CLIENTS", small)).expect("the count fits in u32")
}

/// Starts three nodes, and returns the cluster and the index of a follower.
pub(crate) async fn start_with_follower() -> (DevCluster, usize) {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let follower = (cluster.leader().await + 1) % cluster.nodes.len();
    (cluster, follower)
}

/// Removes trailing zero bytes. A preallocated Raft log file ends in up to 64 MiB of them, so for
/// speed they are first removed a block at a time.
pub(crate) fn trim_zeros(bytes: &mut Vec<u8>) {
    const ZEROS: [u8; 4096] = [0; 4096];
    while bytes.ends_with(&ZEROS) {
        bytes.truncate(bytes.len() - ZEROS.len());
    }
    while bytes.pop_if(|byte| *byte == 0).is_some() {}
}

/// Prints a named measurement in the format that `cargo xtask measure` collects.
pub(crate) fn figure(name: &str, value: impl std::fmt::Display) {
    println!("FIGURE {name} = {value}");
}

/// Returns the value of the node's first metric that starts with `name`, or `None` if there is
/// none.
pub(crate) async fn metric(cluster: &DevCluster, node: usize, name: &str) -> Option<u64> {
    chaos_tests::metrics::value(&metrics(cluster, node).await?, name)
}

/// Fetches a node's `/metrics` page. Returns `None` if the node does not respond.
pub(crate) async fn metrics(cluster: &DevCluster, node: usize) -> Option<String> {
    chaos_tests::metrics::scrape(&cluster.nodes[node].admin_address).await
}

/// Polls until the condition holds. Panics after `limit`.
pub(crate) async fn until(description: &str, limit: Duration, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + limit;
    while !condition() {
        assert!(Instant::now() < deadline, "{description}: not within {limit:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

/// Polls the cluster status until the condition holds. Panics after `limit`.
pub(crate) async fn until_status(
    cluster: &DevCluster,
    description: &str,
    limit: Duration,
    condition: impl Fn(&ClusterStatus) -> bool,
) {
    let deadline = Instant::now() + limit;
    loop {
        let status = cluster.status().await;
        if condition(&status) {
            return;
        }
        assert!(Instant::now() < deadline, "{description}: not within {limit:?}: {status:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Saves the recorded client operations, and asserts that they are linearizable and that no key was
/// used after its revocation. The history need not contain a revocation.
pub(crate) fn check_history(test_name: &str, seed: u64, history: &History) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{test_name}-{seed}.jsonl"));
    history.save(&path).expect("the history can be kept");
    let linearizability = linearizability::check(history);
    let revocations = revocation::check(history);
    println!("{}\n{}", linearizability.summary, revocations.summary);
    let unknown = history.0.iter().filter(|one| one.outcome == Outcome::Unknown).count();
    figure("operations judged", history.0.len());
    figure("operations with unknown outcome", unknown);
    figure("linearizability violations", linearizability.violation_count);
    figure("verdicts inconclusive", u8::from(linearizability.verdict == Verdict::Inconclusive));
    figure("stale uses after a revocation", revocations.violation_count);
    let context = format!("CHAOS_SEED={seed}, history {}", path.display());
    assert_eq!(linearizability.verdict, Verdict::Passed, "{context}: {linearizability:#?}");
    assert_eq!(revocations.violation_count, 0, "{context}: {revocations:#?}");
}

/// Reads back the acknowledged keys and ciphertexts through every node, and returns the number of
/// failures. A nonzero `latest` checks only that many of the newest of each.
pub(crate) async fn count_lost(cluster: &impl WorkloadTarget, load: &Load, latest: usize) -> usize {
    fn tail<T>(mut items: Vec<T>, latest: usize) -> Vec<T> {
        let skip = if latest == 0 { 0 } else { items.len().saturating_sub(latest) };
        items.split_off(skip)
    }
    let keys = tail(load.acknowledged.keys(), latest);
    let values = tail(load.acknowledged.values(), latest);
    count_lost_of(cluster, load, keys, values).await
}

/// Reads back `keys` and `values` through every node, and returns the number of failures.
pub(crate) async fn count_lost_of(
    cluster: &impl WorkloadTarget,
    load: &Load,
    keys: Vec<String>,
    values: Vec<Value>,
) -> usize {
    let keys = Arc::new(keys);
    let values = Arc::new(values);
    let nodes = cluster.client_with(Duration::from_secs(5)).addresses().len();
    let work = Arc::new(AtomicUsize::new(0));
    let mut readers = JoinSet::new();
    for number in 0..16 {
        let caller = load.caller(cluster, 2000 + number);
        let keys = Arc::clone(&keys);
        let values = Arc::clone(&values);
        let work = Arc::clone(&work);
        readers.spawn(async move {
            let mut lost = 0;
            loop {
                let item = work.fetch_add(1, Ordering::Relaxed);
                let node = item % nodes;
                let item = item / nodes;
                let mut attempts = 0;
                let outcome = loop {
                    let outcome = if let Some(key) = keys.get(item) {
                        caller.act(node, key, Action::Describe).await
                    } else if let Some(value) = values.get(item - keys.len()) {
                        caller.decrypt(node, value).await
                    } else {
                        return lost;
                    };
                    attempts += 1;
                    // An election on a busy machine says nothing about the data.
                    let has_no_leader =
                        matches!(&outcome, Outcome::Refused(code) if code == "no_leader");
                    if !has_no_leader || attempts == 5 {
                        break outcome;
                    }
                };
                if !matches!(outcome, Outcome::Ok(_)) {
                    println!("item {item} through node {node}: {outcome:?}");
                    lost += 1;
                }
            }
        });
    }
    readers.join_all().await.into_iter().sum()
}

/// Returns the name that selects `test` with `--exact`, given the `module_path!()` of its module.
pub(crate) fn test_path(module: &str, test: &str) -> String {
    let (_binary, module) = module.split_once("::").expect("a module of a test binary");
    format!("{module}::{test}")
}
