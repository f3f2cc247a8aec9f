//! Checks every algorithm and scheme against independent implementations, using the scripts in
//! `chaos-tests/crosscheck`.

mod signing_manual;

use std::path::Path;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run_within};
use chaos_tests::requirements::tool;
use chaos_tests::tours::address;
use tokio::process::Command;

use crate::e2e::support::figure;

const CROSSCHECK_TIMEOUT: Duration = Duration::from_mins(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_implementations_agree_both_ways() {
    let python = tool("STRONGROOM_CLIENT_PYTHON");
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    cluster.permit_export(&cluster.token).await;
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut check = Command::new(python);
    check.arg("-B").arg(here.join("crosscheck/crosscheck.py"));
    check.env("PYTHONPATH", here.join("../clients/python/src")).env("STRONGROOM_BIN", binary());
    check.env("STRONGROOM_ADDR", address(&cluster)).env("STRONGROOM_CACERT", &cluster.ca);
    let output =
        run_within(CROSSCHECK_TIMEOUT, check.env("STRONGROOM_TOKEN", &cluster.token)).await;
    let printed = output_text(&output);
    assert!(output.status.success(), "{printed}");
    let count = printed.lines().find_map(|line| line.strip_prefix("comparisons = "));
    let count: u64 = count.expect("the output has a count").parse().expect("a number");
    figure("comparisons with other implementations", count);
}
