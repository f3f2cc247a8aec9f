//! Compares the increments of a node with few keys and of one with many. Then measures the recovery
//! of one key, a drill, a restore and the resumption of credentials with the larger state.
//!
//! All keys look as if they were just created, which is the worst case for a restore. Configure it
//! with `SMALL_KEYS`, `LARGE_KEYS`, `LARGE_TOKENS` and `BENCH_ROUNDS`. With a million keys or more,
//! a missed threshold fails the run.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use benches::backup::{
    await_backup, create_kit, increment_sizes, set_backup_before_use, start_backup,
};
use benches::cluster::{env_or, target};
use benches::generated_keys::{add_keys, name};
use benches::load::Request;
use benches::memory::{process_resident_mib, run_for_peak_mib};
use benches::report::{Spread, ThresholdResult, report_step, report_thresholds};
use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::output_text;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use wire::KeyState;

const KEYS_FULL: usize = 1_000_000;

/// A node with `backup_before_use`, so that a write returns when its increment is stored.
struct Subject {
    cluster: DevCluster,
    /// The label of its figures, and the prefix of its backups.
    label: &'static str,
    keys: usize,
    shares: Vec<PathBuf>,
}

#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let bucket = Bucket::start().await.expect("SeaweedFS starts");
    let small = Subject::start(&bucket, "small", env_or("SMALL_KEYS", 10)).await;
    let mut large = Subject::start(&bucket, "large", env_or("LARGE_KEYS", 100)).await;
    let mut thresholds = compare_increments(&bucket, [&small, &large]).await.to_vec();
    drop(small);
    let recovery_mib = large.recover_key(&bucket).await;
    let peaks_mib = large.drill_and_restore(&bucket).await;
    thresholds.push((
        "a drill and a restore need less than 354 MiB",
        peaks_mib.iter().all(|mib| *mib < 354),
    ));
    thresholds
        .push(("recovering a key needs no more memory than a drill", recovery_mib <= peaks_mib[0]));
    report_thresholds(&thresholds, large.keys >= KEYS_FULL)
}

/// Rotates one key at a time on each node in turn.
async fn compare_increments(bucket: &Bucket, subjects: [&Subject; 2]) -> [ThresholdResult; 2] {
    let rounds = env_or("BENCH_ROUNDS", 3);
    let mut times_ms = [Vec::new(), Vec::new()];
    let mut sizes = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        for side in [round % 2, 1 - round % 2] {
            let Subject { cluster, label, keys, .. } = subjects[side];
            let earlier = increment_sizes(bucket, label).await.len();
            let path = format!("/v1/keys/{}/rotate", name(round * keys / rounds));
            let rotation = Request::json(&cluster.token, &path, &json!({}));
            times_ms[side]
                .push(target(cluster).time_each([&rotation]).await[0].as_secs_f64() * 1e3);
            let bytes: u64 = increment_sizes(bucket, label).await[earlier..].iter().sum();
            assert!(bytes > 0, "the rotation returned before its increment was stored");
            sizes[side].push(f64::from(u32::try_from(bytes).expect("less than 4 GiB")));
            sleep(Duration::from_millis(50)).await;
        }
    }
    let compare = |figure: &str, values: [Vec<f64>; 2]| {
        for (subject, values) in subjects.iter().zip(values.clone()) {
            println!("FIGURE {} keys: {figure} = {}", subject.keys, Spread::of(values).format(1));
        }
        let ratio =
            Spread::of(values[0].iter().zip(&values[1]).map(|(small, large)| large / small));
        println!("FIGURE large over small: {figure} = {}", ratio.format(2));
        ratio.median
    };
    // The size varies with age's random padding, and with the clock ticks that an increment includes.
    [
        (
            "an increment is at most 1.25 times as large",
            compare("bytes of an increment", sizes) <= 1.25,
        ),
        ("it takes at most 1.5 times as long", compare("ms to rotate and store", times_ms) <= 1.5),
    ]
}

impl Subject {
    async fn start(bucket: &Bucket, label: &'static str, keys: usize) -> Self {
        let options = ClusterOptions { hsm: Hsm::Embedded, ..ClusterOptions::default() };
        let mut cluster = DevCluster::start(&options).await;
        let shares = create_kit(&cluster).await;
        let token = |number| {
            let body = json!({"name": format!("t{number}"), "roles": ["user"]});
            Request::json(&cluster.token, "/v1/tokens", &body)
        };
        target(&cluster).send_all(env_or("LARGE_TOKENS", 10), token).await;
        let started = Instant::now();
        add_keys(&mut cluster, keys).await;
        println!("generated {keys} keys in {:.1?}", started.elapsed());
        let started = Instant::now();
        start_backup(&mut cluster, bucket, label).await;
        report_step(
            &format!("{keys} keys, start and full backup"),
            started,
            server_peak_mib(&cluster),
        );
        set_backup_before_use(&cluster, true).await;
        await_backup(&cluster).await;
        Self { cluster, label, keys, shares }
    }

    /// Destroys a key, and returns the peak memory of `key recover`.
    async fn recover_key(&self, bucket: &Bucket) -> u64 {
        let cluster = &self.cluster;
        let key = name(self.keys - 1);
        for line in
            ["cluster settings --min-destruction-after 1s", &format!("key destroy {key} --yes")]
        {
            let output = cluster.run_cli(&line.split(' ').collect::<Vec<_>>()).await;
            assert!(output.status.success(), "{}", output_text(&output));
        }
        while cluster.client().key(&key).await.expect("the key exists").state != KeyState::Destroyed
        {
            sleep(Duration::from_millis(100)).await;
        }
        let mut recover = cluster
            .cli_command(&["key", "recover", &key, "--from", &Bucket::url(self.label)])
            .into_std();
        bucket.grant_read_access(&mut recover);
        recover
            .arg("--identity")
            .arg(&bucket.identity)
            .arg("--operator-key")
            .arg(&cluster.operator_key);
        recover.arg("--kit-share").args(&self.shares).stdout(Stdio::null());
        let started = Instant::now();
        report_step("key recover", started, run_for_peak_mib(&mut recover).await)
    }

    /// Returns the peak memory of the drill and of the restore.
    async fn drill_and_restore(&mut self, bucket: &Bucket) -> [u64; 2] {
        self.cluster.kill(0);
        self.cluster.await_exit(0).await;
        let node = &self.cluster.nodes[0];
        fs::remove_dir_all(&node.data_dir).expect("the node had a data directory");
        let url = Bucket::url(self.label);
        let mut drill = self.cluster.cli_command(&["backup", "drill", &url, "-o", "json"]);
        drill.arg("--share").args(&self.shares);
        let (_, drill_mib) = self.read_backup(bucket, "drill", drill.into_std()).await;

        let mut restore =
            self.cluster.cli_command(&["restore", "--suspend-credentials", "--from", &url]);
        restore
            .arg("--config")
            .arg(&node.config)
            .arg("--operator-key")
            .arg(&self.cluster.operator_key);
        restore.arg("--kit-share").args(&self.shares);
        let (report, restore_mib) = self.read_backup(bucket, "restore", restore.into_std()).await;
        println!("FIGURE suspended credentials = {}", report["suspended_credentials"]);
        self.cluster.token = report["token"].as_str().expect("a restore prints a token").into();
        self.cluster.restart(0).await;

        // As after a real restore, the node meanwhile takes a full backup and rotates the keys.
        let started = Instant::now();
        run_for_peak_mib(self.cluster.cli_command(&["credential", "resume", "--all"]).as_std_mut())
            .await;
        report_step("resume credentials, on the server", started, server_peak_mib(&self.cluster));
        [drill_mib, restore_mib]
    }

    /// Measures a command that must find every key. Returns its report and its peak memory.
    async fn read_backup(&self, bucket: &Bucket, step: &str, mut command: Command) -> (Value, u64) {
        bucket.grant_read_access(&mut command);
        command.arg("--identity").arg(&bucket.identity);
        let output = self.cluster.folder().join("report.json");
        command.stdout(File::create(&output).expect("a writable folder"));
        let started = Instant::now();
        let peak_mib = report_step(step, started, run_for_peak_mib(&mut command).await);
        let output = fs::read(output).expect("the file was just written");
        let report: Value = serde_json::from_slice(&output).expect("the command prints JSON");
        assert_eq!(report["keys"], self.keys);
        (report, peak_mib)
    }
}

fn server_peak_mib(cluster: &DevCluster) -> u64 {
    process_resident_mib(cluster.nodes[0].process_id).1
}
