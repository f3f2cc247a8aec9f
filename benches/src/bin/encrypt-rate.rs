//! Measures encryption of small values over HTTPS on a minimal baseline server, one node and three
//! nodes, in alternating rounds.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS`, `BENCH_CONNECTIONS`,
//! `BENCH_BYTES` and `BENCH_OPEN_RATE`; the defaults are small. The `strongroom` binary is taken
//! from `STRONGROOM_BIN` or from this program's directory.

use std::collections::BTreeMap;
use std::time::Duration;

use benches::bare::{self, BaselineServer};
use benches::cluster::{create, env_or, target};
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::report::{ResultRow, Spread, rate, server_cpu_us, table};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use wire::{Bytes64, Ciphertext, CreateKey, Decrypt, Encrypt, Key, Plaintext, SecretBase64};

/// Use the same allocator as the real server for a fair comparison, because this executable also
/// acts as the baseline server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BASELINE_ARG: &str = "bare";
const KEY_NAME: &str = "bench";

struct BenchParams {
    seconds: f64,
    rounds: u32,
    connections: usize,
    bytes: usize,
    open_rate: u32,
}

#[tokio::main]
async fn main() {
    if std::env::args().nth(1).as_deref() == Some(BASELINE_ARG) {
        return bare::serve().await;
    }
    let sizes = BenchParams {
        seconds: env_or("BENCH_SECONDS", 0.5),
        rounds: env_or("BENCH_ROUNDS", 1),
        connections: env_or("BENCH_CONNECTIONS", 64),
        bytes: env_or("BENCH_BYTES", 64),
        open_rate: env_or("BENCH_OPEN_RATE", 500),
    };
    let bare = BaselineServer::start(BASELINE_ARG);
    let one = DevCluster::start(&cluster_options(1)).await;
    let three = DevCluster::start(&cluster_options(3)).await;
    let leader = three.leader().await;
    let three_any = target(&three);
    let three_leader = three_any.only(leader);
    let subjects = [
        ("bare", LoadTarget::new(vec![bare.address], vec![bare.process()], "", &bare.ca)),
        ("one node", target(&one)),
        ("three nodes", three_any),
        ("three nodes, via the leader", three_leader),
    ];

    let mut plan = Vec::new();
    for (name, target) in &subjects {
        // Skip key creation for two targets: "bare" is the baseline server, which has built-in
        // keys, and "via the leader" reuses the three-node cluster, which already has the key.
        if !matches!(*name, "bare" | "three nodes, via the leader") {
            let key = CreateKey { name: KEY_NAME.to_owned(), ..CreateKey::default() };
            let _: Key = target.post_json("/v1/keys", &key).await;
        }
        let (encrypt, decrypt) = crypto_workloads(target, sizes.bytes).await;
        plan.push((format!("encrypt, {name}"), target, encrypt.clone(), Pacing::Closed));
        plan.push((format!("decrypt, {name}"), target, decrypt, Pacing::Closed));
        let open = Pacing::Open(sizes.open_rate);
        plan.push((format!("encrypt at {}/s, {name}", sizes.open_rate), target, encrypt, open));
    }
    for (name, target) in &subjects[1..3] {
        let load = create(target, "");
        plan.push((format!("create, {name}"), target, load, Pacing::Closed));
    }

    let mut rounds: BTreeMap<String, Vec<RoundResult>> = BTreeMap::new();
    for number in 0..sizes.rounds {
        for (subject, target, load, pacing) in &plan {
            let load = match load {
                Workload::New(_) => create(target, &format!("round{number}")),
                Workload::Same(_) | Workload::Each(_) => load.clone(),
            };
            let duration = Duration::from_secs_f64(sizes.seconds);
            let round = target.drive(&load, *pacing, sizes.connections, duration).await;
            eprintln!("round {number}: {subject}: {:.0} requests/s", rate(&round));
            rounds.entry(subject.clone()).or_default().push(round);
        }
    }
    assert_eq!(
        three.leader().await,
        leader,
        "the leader changed, so the rounds are not comparable"
    );
    print_results(&rounds, &plan.iter().map(|(subject, ..)| subject.as_str()).collect::<Vec<_>>());
}

fn print_results(rounds: &BTreeMap<String, Vec<RoundResult>>, subjects: &[&str]) {
    let mut rows: Vec<_> =
        subjects.iter().map(|subject| ResultRow::new(subject, &rounds[*subject])).collect();
    // Group the rows by workload, in the order of measurement.
    let first = |row: &ResultRow| {
        let kind = row.subject.split(',').next().map(str::to_owned);
        subjects.iter().position(|subject| subject.split(',').next() == kind.as_deref())
    };
    rows.sort_by_key(first);
    println!("{}", table(&rows));
    println!("{}", serde_json::to_string(&rows).expect("rows are JSON"));
    for row in &rows {
        let ResultRow { subject, rate, server_cpu_us, p50_us, p99_us, .. } = row;
        println!("FIGURE {subject}: requests/s = {}", rate.format(0));
        println!("FIGURE {subject}: server CPU us/request = {}", server_cpu_us.format(1));
        println!("FIGURE {subject}: p50, p99 = {p50_us} us, {p99_us} us");
    }
    for kind in ["encrypt", "decrypt"] {
        let denominator = &rounds[&format!("{kind}, bare")];
        for subject in ["one node", "three nodes", "three nodes, via the leader"] {
            let numerator = &rounds[&format!("{kind}, {subject}")];
            let ratio = Spread::from_ratios(numerator, denominator, rate).format(3);
            println!("FIGURE {kind}, {subject}: requests/s, ratio to bare = {ratio}");
            let ratio = Spread::from_ratios(denominator, numerator, server_cpu_us).format(3);
            println!("FIGURE {kind}, {subject}: requests a CPU second, ratio to bare = {ratio}");
        }
    }
}

/// Builds the encrypt and decrypt workloads, after checking one round trip.
async fn crypto_workloads(target: &LoadTarget, bytes: usize) -> (Workload, Workload) {
    let (encrypt, decrypt) =
        (format!("/v1/keys/{KEY_NAME}/encrypt"), format!("/v1/keys/{KEY_NAME}/decrypt"));
    let item = Encrypt {
        plaintext: SecretBase64::from(vec![7; bytes]),
        aad: Bytes64::default(),
        ..Encrypt::default()
    };
    let Ciphertext { ciphertext, .. } = target.post_json(&encrypt, &item).await;
    let decrypt_request = Decrypt { ciphertext, aad: Bytes64::default(), ..Decrypt::default() };
    let Plaintext { plaintext, .. } = target.post_json(&decrypt, &decrypt_request).await;
    plaintext.expose(|plaintext| assert_eq!(plaintext, vec![7; bytes], "wrong plaintext"));
    (Workload::same(target, &encrypt, &item), Workload::same(target, &decrypt, &decrypt_request))
}

fn cluster_options(nodes: usize) -> ClusterOptions {
    ClusterOptions { nodes, hsm: Hsm::Embedded, ..ClusterOptions::default() }
}
