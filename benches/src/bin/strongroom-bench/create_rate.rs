//! Compares key creation on three nodes with puts on a three-node etcd cluster, in alternating
//! rounds on the same disk.
//!
//! A create generates a key, wraps it in the HSM and commits it on a quorum; a put only stores the
//! client's bytes. Both use the same load generator: one TLS 1.3 and HTTP/2 connection per client,
//! with one request at a time.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_CONNECTIONS` and
//! `BENCH_BYTES` (per put); the defaults are small. `CHAOS_HSM` selects the HSM type. `strongroom`
//! is located as in the chaos tests, and etcd through `PATH` or `ETCD_BIN`.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use benches::cluster::{self, create, env_or};
use benches::etcd::{self, EtcdCluster};
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::report::{ResultRow, Spread, load_cpu_us, rate, server_cpu_us, table};
use benches::scrape;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use wire::{Bytes64, Ciphertext, Decrypt, Encrypt, ListKeys, Plaintext, SecretBase64};

const OURS: &str = "create, three nodes";
const OURS_SPREAD: &str = "create, three nodes, via any node";
const OURS_HTTP1: &str = "create, three nodes, over HTTP/1.1";
const ETCD: &str = "etcd put, three nodes";
const ETCD_SPREAD: &str = "etcd put, three nodes, via any node";

/// How many of the created keys are checked afterwards by encrypting and decrypting.
const SAMPLED_KEYS: usize = 100;

/// The metrics that count Strongroom's fsyncs. For etcd, both log and database fsyncs are counted.
const OUR_SYNCS: &[&str] = &["strongroom_wal_syncs_total"];
const ETCD_SYNCS: &[&str] = &[
    "etcd_disk_wal_fsync_duration_seconds_count",
    "etcd_disk_backend_commit_duration_seconds_count",
];

#[tokio::main]
pub(crate) async fn main() {
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    let rounds = env_or("BENCH_ROUNDS", 1);
    let connections = env_or("BENCH_CONNECTIONS", 64);
    let bytes = env_or("BENCH_BYTES", 512);

    let hsm = Hsm::from_environment();
    let options = ClusterOptions { nodes: 3, hsm, ..ClusterOptions::default() };
    let ours = DevCluster::start(&options).await;
    let etcd = EtcdCluster::start().await;
    let (leader, etcd_leader) = (ours.leader().await, etcd.leader().expect("etcd has a leader"));
    let device = |folder| fs::metadata(folder).expect("the path exists").dev();
    assert_eq!(
        device(ours.folder()),
        device(etcd.folder()),
        "both clusters must use the same disk"
    );

    let our_target = cluster::target(&ours);
    let etcd_target = etcd.target();
    let creating = |target: LoadTarget| {
        let load_target = target.clone();
        (
            target,
            Box::new(move |prefix: &str| create(&load_target, prefix))
                as Box<dyn Fn(&str) -> Workload>,
        )
    };
    let putting = |target: LoadTarget| {
        let put = move |prefix: &str| etcd::put(prefix, bytes);
        (target, Box::new(put) as Box<dyn Fn(&str) -> Workload>)
    };
    let subjects = [
        (OURS, creating(our_target.only(leader).http2())),
        (ETCD, putting(etcd_target.only(etcd_leader))),
        (OURS_SPREAD, creating(our_target.http2())),
        (ETCD_SPREAD, putting(etcd_target)),
        (OURS_HTTP1, creating(our_target.only(leader))),
    ];

    let mut results: BTreeMap<&str, Vec<RoundResult>> = BTreeMap::new();
    let mut syncs: BTreeMap<&str, f64> = BTreeMap::new();
    let before =
        [all_syncs(&cluster::metrics(&ours), OUR_SYNCS), all_syncs(&etcd.metrics(), ETCD_SYNCS)];
    for number in 0..rounds {
        for (at, (subject, (target, load))) in subjects.iter().enumerate() {
            let load = load(&format!("round{number}-{at}"));
            let round = target.drive(&load, Pacing::Closed, connections, duration).await;
            eprintln!("round {number}: {subject}: {:.0} requests/s", rate(&round));
            results.entry(subject).or_default().push(round);
        }
    }
    syncs.insert("create", all_syncs(&cluster::metrics(&ours), OUR_SYNCS) - before[0]);
    syncs.insert("etcd put", all_syncs(&etcd.metrics(), ETCD_SYNCS) - before[1]);
    assert_eq!(ours.leader().await, leader, "the leader changed, so the rounds are not comparable");
    assert_eq!(
        etcd.leader(),
        Some(etcd_leader),
        "etcd's leader changed, so the rounds are not comparable"
    );

    let completed = |kind: &str| {
        let rounds = results.iter().filter(|(subject, _)| subject.starts_with(kind));
        rounds.flat_map(|(_, rounds)| rounds).map(|round| round.completed).sum::<u64>()
    };
    let keys = completed("create");
    let puts = completed("etcd put");
    verify_created_keys(&ours, leader, keys).await;
    assert_eq!(etcd.count().await, puts, "etcd's key count differs from the acknowledged puts");

    println!(
        "FIGURE slots = {}",
        ours.direct(leader).health().await.expect("the node responds").hsm.kind
    );
    println!("FIGURE etcd = {}, {bytes} bytes a put, TLS for clients and peers", etcd.version());
    println!(
        "FIGURE clients = {connections}, one TLS 1.3 connection each, HTTP/2 to the leader \
         unless stated otherwise"
    );
    print_results(&results, &subjects.map(|(subject, _)| subject));
    for (kind, count) in [("create", keys), ("etcd put", puts)] {
        #[expect(clippy::cast_precision_loss, reason = "a count of requests is far below 2^52")]
        let each = syncs[kind] / count as f64;
        println!(
            "FIGURE {kind}: file syncs, of all three nodes = {each:.4}, of one = {:.4}",
            each / 3.0
        );
    }
    println!("FIGURE keys acknowledged, and there afterwards = {keys}");
    println!("FIGURE keys tried with another leader = {SAMPLED_KEYS}, all decrypt");
}

fn print_results(results: &BTreeMap<&str, Vec<RoundResult>>, subjects: &[&str]) {
    let rows: Vec<_> =
        subjects.iter().map(|subject| ResultRow::new(subject, &results[subject])).collect();
    println!("{}", table(&rows));
    println!("{}", serde_json::to_string(&rows).expect("rows are JSON"));
    for row in &rows {
        let ResultRow { subject, rate, server_cpu_us, load_cpu_us, p50_us, p99_us, .. } = row;
        println!("FIGURE {subject}: requests/s = {}", rate.format(0));
        println!("FIGURE {subject}: server CPU us/request = {}", server_cpu_us.format(1));
        println!("FIGURE {subject}: load CPU us/request = {}", load_cpu_us.format(1));
        println!("FIGURE {subject}: p50, p99 = {p50_us} us, {p99_us} us");
    }
    for (ours, theirs) in [(OURS, ETCD), (OURS_SPREAD, ETCD_SPREAD), (OURS_HTTP1, ETCD)] {
        let ratio = |of: fn(&RoundResult) -> f64| {
            Spread::from_ratios(&results[ours], &results[theirs], of).format(3)
        };
        println!("FIGURE {ours}: requests/s, ratio to etcd = {}", ratio(rate));
        println!("FIGURE {ours}: server CPU a request, ratio to etcd = {}", ratio(server_cpu_us));
        println!("FIGURE {ours}: load CPU a request, ratio to etcd = {}", ratio(load_cpu_us));
    }
}

/// Asserts that all acknowledged keys exist, and that a sample of them works under a different
/// leader.
async fn verify_created_keys(cluster: &DevCluster, leader: usize, acknowledged: u64) {
    let keys = cluster.client().all_keys(&ListKeys::default()).await.expect("a list");
    assert_eq!(
        keys.len() as u64,
        acknowledged,
        "the key count differs from the acknowledged creates"
    );
    cluster.make_leader((leader + 1) % 3).await;
    let client = cluster.client();
    for key in keys.iter().step_by((keys.len() / SAMPLED_KEYS).max(1)).take(SAMPLED_KEYS) {
        let aad = Bytes64::default;
        let item = Encrypt {
            plaintext: SecretBase64::from(vec![7; 64]),
            aad: aad(),
            ..Encrypt::default()
        };
        let Ciphertext { ciphertext, .. } =
            client.encrypt(&key.name, &item).await.expect("encryption succeeds");
        let decrypt_request = Decrypt { ciphertext, aad: aad(), ..Decrypt::default() };
        let Plaintext { plaintext, .. } =
            client.decrypt(&key.name, &decrypt_request).await.expect("decryption succeeds");
        plaintext.expose(|plaintext| assert_eq!(plaintext, vec![7; 64], "wrong plaintext"));
    }
}

fn all_syncs(nodes: &[SocketAddr], names: &[&str]) -> f64 {
    names.iter().map(|name| scrape::sum(nodes, name)).sum()
}
