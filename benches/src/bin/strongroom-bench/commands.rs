//! Times the commands that call a running cluster, at one size of the state and the inputs and at
//! ten times that size. Commands that change the members, or need another service, are left out.
//!
//! `BENCH_KEYS` sets the smaller size, and `BENCH_ROUNDS` the runs of each command.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use benches::cluster::{command_line, env_or};
use benches::report::Spread;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use futures_util::{StreamExt, stream};
use wire::{CreateKey, Encrypt};

/// One command on each line, in an order in which all succeed. `@` is the number of the run,
/// `CALLER` is the caller's principal, and `> FILE` keeps the output.
const COMMANDS: &str = include_str!("commands.txt");
/// For each key in the cluster, the inputs have this many ciphertexts and bytes.
const CIPHERTEXTS_PER_KEY: usize = 10;
const BYTES_PER_KEY: usize = 10_000;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    let keys = env_or("BENCH_KEYS", 2_usize);
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    cluster.permit_export(&cluster.token).await;
    let mut medians = Vec::new();
    for (step, new_keys) in [0..keys, keys..10 * keys].into_iter().enumerate() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        prepare(&cluster, new_keys, folder.path()).await;
        let runs = (step * rounds..).take(rounds).map(|run| run_all(&cluster, folder.path(), run));
        let runs: Vec<Vec<f64>> = runs.collect();
        let median = |command: usize| Spread::of(runs.iter().map(|run| run[command])).median;
        medians.push((0..runs[0].len()).map(median).collect::<Vec<_>>());
    }
    for (line, (small, large)) in COMMANDS.lines().zip(medians[0].iter().zip(&medians[1])) {
        println!("FIGURE {line}: ms, ms at ten times the size = {small:.1}, {large:.1}");
    }
}

/// Creates more keys, and writes inputs whose sizes fit the new number of keys.
async fn prepare(cluster: &DevCluster, new_keys: Range<usize>, folder: &Path) {
    let client = cluster.client();
    let size = new_keys.end;
    let create = async |number| {
        let key = CreateKey { name: format!("customer-{number}"), ..CreateKey::default() };
        client.create_key(&key).await.expect("a key");
    };
    stream::iter(new_keys).for_each_concurrent(64, &create).await;
    let mut list = String::new();
    let mut rows = String::new();
    for batch in vec![(); size * CIPHERTEXTS_PER_KEY].chunks(wire::BATCH_MAX) {
        let item = |&()| Encrypt { plaintext: vec![7; 32].into(), ..Encrypt::default() };
        let results = client.encrypt_batch("customer-0", batch.iter().map(item).collect()).await;
        for result in results.expect("a batch") {
            let ciphertext = result.expect("a ciphertext").ciphertext;
            let _ = writeln!(list, "{ciphertext}");
            let _ = writeln!(rows, r#"{{"card": "{ciphertext}"}}"#);
        }
    }
    let policy = r#"forbid(principal, action == Action::"sign", resource) when { false };"#;
    for (name, content) in [
        ("list", list.as_bytes()),
        ("rows.jsonl", rows.as_bytes()),
        ("large", &vec![7; size * BYTES_PER_KEY]),
        ("small", &[0xf0; 32]),
        ("claims.json", br#"{"sub": "shop"}"#),
        ("policy.cedar", policy.as_bytes()),
    ] {
        fs::write(folder.join(name), content).expect("the file is written");
    }
}

/// Returns the milliseconds of each command.
fn run_all(cluster: &DevCluster, folder: &Path, run: usize) -> Vec<f64> {
    let caller = format!("token:{}", cluster.token.split('.').nth(1).expect("a token has an id"));
    let time = |line: &str| {
        let line = line.replace('@', &run.to_string()).replace("CALLER", &caller);
        let (arguments, output) = line.split_once(" > ").unwrap_or((&line, "output"));
        let mut command = command_line(cluster);
        command.args(arguments.split(' ')).current_dir(folder);
        command.stdout(File::create(folder.join(output)).expect("the file is created"));
        let start = Instant::now();
        let ended = command.output().expect("the program runs");
        let elapsed = start.elapsed();
        // `doctor` has serious findings about a development cluster.
        let is_expected = ended.status.success() || line == "doctor";
        assert!(is_expected, "{line}: {}", String::from_utf8_lossy(&ended.stderr));
        elapsed.as_secs_f64() * 1000.0
    };
    COMMANDS.lines().map(time).collect()
}
