//! Runs unmodified KMIP clients (`chaos-tests/kmip`) against each node of a cluster.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;

use crate::e2e::support::metrics;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pykmip_and_pymongocrypt_pass_against_each_node() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    pytest(&cluster, &["test_pykmip.py", "test_pymongocrypt.py"]);
    let page = metrics(&cluster, 1).await.unwrap();
    assert!(
        page.contains(r#"strongroom_kmip_operations_total{operation="get",outcome="success"}"#)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manuals_profile_clauses_and_the_requests_of_pg_tde_hold() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    pytest(&cluster, &["test_profiles.py", "test_pg_tde.py"]);
}

fn pytest(cluster: &DevCluster, files: &[&str]) {
    let addresses: Vec<_> =
        cluster.nodes.iter().map(|node| node.kmip_address.clone().unwrap()).collect();
    let mut tests = Command::new("sh");
    tests.args(["-c", r#". "$0" && exec "$@""#]).arg(cluster.ca.with_file_name("kmip.env"));
    tests.arg(tool("STRONGROOM_KMIP_PYTHON"));
    tests.args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "-q", "--tb=short"]).args(files);
    tests.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("kmip"));
    let output = tests.env("KMIP_ADDRESSES", addresses.join(",")).output().unwrap();
    let printed = output_text(&output);
    println!("{printed}");
    assert!(output.status.success(), "pytest ended with {}", output.status);
    assert!(printed.contains(" passed") && !printed.contains(" skipped"), "a test was left out");
}
