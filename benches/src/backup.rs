//! Sets up continuous backup to a bucket for the benchmarks.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use chaos_tests::bucket::Bucket;
use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::joining_node::{output_text, run};
use serde_json::Value;
use tokio::time::{Instant, sleep};

/// Long enough for the full backup of a million keys by an unoptimized server.
const TIMEOUT: Duration = Duration::from_mins(15);

/// Creates a recovery kit, and returns the files of its shares.
pub async fn create_kit(cluster: &DevCluster) -> Vec<PathBuf> {
    let folder = cluster.folder().join("kit");
    let mut create =
        cluster.cli_command(&["recovery-kit", "create", "--shares=2", "--threshold=2"]);
    let output =
        run(create.arg("--out").arg(&folder).arg("--operator-key").arg(&cluster.operator_key))
            .await;
    assert!(output.status.success(), "{}", output_text(&output));
    fs::read_dir(folder)
        .expect("the kit has a folder")
        .flatten()
        .map(|share| share.path())
        .collect()
}

/// Restarts the nodes with the bucket as their destination, and waits for the first full backup.
pub async fn start_backup(cluster: &mut DevCluster, bucket: &Bucket, prefix: &str) {
    for node in 0..cluster.nodes.len() {
        cluster.reconfigure(node, |config| config + &bucket.node_config(prefix)).await;
    }
    await_backup(cluster).await;
}

/// Waits until the status says that the continuous backup has caught up.
pub async fn await_backup(cluster: &DevCluster) {
    let client = cluster.client();
    let started = Instant::now();
    loop {
        let status = client.call::<Value>(client::Request::get("/v1/cluster")).await;
        let progress = status.map(|status| status.value["backups"]["continuous"].clone());
        if let Ok(progress) = &progress
            && progress["complete_at"].is_string()
            && progress["lag_seconds"] == 0
        {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "the backup does not catch up: {progress:?}");
        sleep(Duration::from_millis(200)).await;
    }
}

/// Sets `backup_before_use`. Turning it on needs a recovery kit and a backup.
pub async fn set_backup_before_use(cluster: &DevCluster, is_on: bool) {
    let option = format!("--backup-before-use={is_on}");
    let output = cluster.run_cli(&["cluster", "settings", &option]).await;
    assert!(output.status.success(), "{}", output_text(&output));
}

/// Returns the size in bytes of each increment under `prefix`, oldest first.
pub async fn increment_sizes(bucket: &Bucket, prefix: &str) -> Vec<u64> {
    let increments = bucket.list(prefix, ".increment").await.expect("the bucket responds");
    increments.values().map(|increment| increment.bytes).collect()
}
