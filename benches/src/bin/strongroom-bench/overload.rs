//! Measures a quiet tenant beside a greedy one, and the successes at four times the capacity.
//!
//! Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_SIZE`, which is the greedy
//! tenant's number of key versions and tokens. With 1,000, a missed threshold fails the run.

use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, Workload};
use benches::report::{ThresholdResult, p99_ms, rate, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::greedy::{GreedyRequest, GreedyTenant, count};
use client::{Repeat, Request};
use futures_util::future::join_all;
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};
use wire::Bytes64;

const FULL_SIZE: usize = 1_000;
const CALLERS: usize = 64;
const GREEDY_CALLERS: usize = 16;
const QUIET: Pacing = Pacing::Open(200);
const TIMEOUT: Duration = Duration::from_secs(30);
const OVERLOAD: f64 = 4.0;

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
pub(crate) async fn main() -> ExitCode {
    let size = env_or("BENCH_SIZE", 20);
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    let cluster = DevCluster::bootstrap(&ClusterOptions::three_nodes()).await;
    let root = cluster.client_with(TIMEOUT);
    let tenant = GreedyTenant::create(&root, "greedy", size).await.expect("the tenant is created");
    cluster.make_leader(0).await;
    let leader = target(&cluster).only(0);
    let _: Value = leader.post_json("/v1/keys", &json!({"name": "k"})).await;
    let encrypt =
        Workload::same(&leader, "/v1/keys/k/encrypt", &json!({"plaintext": Bytes64(vec![7; 64])}));
    let term = cluster.status().await.term;

    let quiet = || leader.drive(&encrypt, QUIET, 16, duration);
    let (ordinary, saturated) =
        tokio::join!(quiet(), leader.drive(&encrypt, Pacing::Closed, CALLERS, duration));
    let ordinary = p99_ms(&ordinary);
    println!("FIGURE beside {CALLERS} callers that encrypt: quiet p99 ms = {ordinary:.1}");
    let mut worst: f64 = 0.0;
    let single_kinds = GreedyRequest::ALL.iter().map(std::slice::from_ref);
    for kinds in single_kinds.chain([&GreedyRequest::ALL[..]]) {
        let end = Instant::now() + duration.mul_f64(1.1);
        let floods = join_all(kinds.iter().map(|kind| tenant.flood(0, *kind, GREEDY_CALLERS, end)));
        let (beside, outcomes) = tokio::join!(quiet(), floods);
        let ratio = p99_ms(&beside) / ordinary;
        let name = if let [kind] = kinds { format!("{kind:?}") } else { "all kinds".into() };
        println!("FIGURE beside {name}: quiet p99 ratio = {ratio:.2}");
        eprintln!("{name}: {outcomes:?}");
        worst = worst.max(ratio);
    }
    let mut thresholds =
        vec![("the quiet p99 is at most five times the ordinary one", worst <= 5.0)];
    thresholds.push(overload_with_encryptions(&leader, &encrypt, rate(&saturated), duration).await);
    thresholds.extend(overload_with_signatures(&cluster, &tenant, 3 * duration).await);
    thresholds.push(("there was no election", cluster.status().await.term == term));
    report_thresholds(&thresholds, size >= FULL_SIZE)
}

/// The load generator cannot outrun the cluster with cheap requests, so it keeps many waiting.
async fn overload_with_encryptions(
    leader: &LoadTarget,
    encrypt: &Workload,
    capacity: f64,
    duration: Duration,
) -> ThresholdResult {
    let ratio =
        rate(&leader.drive(encrypt, Pacing::Closed, 8 * CALLERS, duration).await) / capacity;
    println!("FIGURE encryptions, {} callers: share of the capacity = {ratio:.2}", 8 * CALLERS);
    ("encryptions: at least 0.8 of the capacity succeeds", ratio >= 0.8)
}

/// Sends batches of signatures on a fixed schedule, whatever the responses are.
async fn overload_with_signatures(
    cluster: &DevCluster,
    tenant: &GreedyTenant,
    duration: Duration,
) -> [ThresholdResult; 2] {
    let body = json!({"batch": vec![json!({"message": "aGk="}); 10]});
    let connect =
        |_| tenant.on_connections_of(&cluster.client_with(TIMEOUT)).expect("the token is valid");
    let tenants: Vec<_> = (0..CALLERS).map(connect).collect();
    let sent = AtomicUsize::new(0);
    let sign = || {
        tenants[sent.fetch_add(1, Ordering::Relaxed) % CALLERS].send(
            0,
            "keys/rsa/sign",
            Some(&body),
        )
    };
    let started = Instant::now();
    let caller = async |_| {
        let mut done = 0;
        while started.elapsed() < duration / 3 {
            done += u32::from(sign().await == "ok");
        }
        done
    };
    let done: u32 = join_all((0..8).map(caller)).await.into_iter().sum();
    let capacity = f64::from(done) / started.elapsed().as_secs_f64();

    let interval = Duration::from_secs_f64(1.0 / (OVERLOAD * capacity));
    let started = Instant::now();
    let end = started + duration;
    // The flood goes on while the token is revoked.
    let schedule = (0..)
        .map(|number| started + interval * number)
        .take_while(|due| *due < end + duration / 10);
    let requests = schedule.map(async |due| {
        sleep_until(due).await;
        (sign().await, Instant::now())
    });
    let revoke = async {
        sleep_until(end).await;
        let path = format!("/v1/namespaces/greedy/tokens/{}", tenant.token_id);
        let result = cluster
            .direct(0)
            .call::<Value>(Request::new(Method::DELETE, path, Repeat::Never))
            .await;
        println!("FIGURE revoking the flooding token: ms = {}", end.elapsed().as_millis());
        result.inspect_err(|error| eprintln!("{error}")).is_ok()
    };
    let (outcomes, is_revoked) = tokio::join!(join_all(requests), revoke);
    let outcomes =
        count(outcomes.into_iter().filter(|(_, at)| *at < end).map(|(outcome, _)| outcome));
    let succeeded = u32::try_from(outcomes.get("ok").copied().unwrap_or(0)).expect("a short run");
    let ratio = f64::from(succeeded) / duration.as_secs_f64() / capacity;
    eprintln!("capacity {capacity:.0}/s, outcomes {outcomes:?}");
    println!("FIGURE signatures at four times the capacity: share of the capacity = {ratio:.2}");
    [
        ("signatures: at least 0.8 of the capacity succeeds", ratio >= 0.8),
        ("the flooding token is revoked at the first attempt", is_revoked),
    ]
}
