//! Runs the Python client's test suite (`clients/python/tests`) against a disposable cluster.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_python_client_passes_its_tests() {
    run_tests(&ClusterOptions::three_nodes(), &[]).await;
}

/// These tests need no system package, and assert no bound on time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_python_client_passes_its_basic_tests() {
    let files = [
        "tests/test_cluster.py::test_uses_and_refusals_have_receipts",
        "tests/test_envelope.py::test_envelopes_have_the_documented_format_and_survive_a_rotation",
        "tests/test_released_names.py",
    ];
    run_tests(&ClusterOptions::default(), &files).await;
}

/// Runs the tests in `files`, or all if it is empty.
async fn run_tests(options: &ClusterOptions, files: &[&str]) {
    let python = tool("STRONGROOM_CLIENT_PYTHON");
    let cluster = DevCluster::start(options).await;
    let mut tests = Command::new(python);
    tests.args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "-rs"]).args(files);
    tests.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/python"));
    tests.env("STRONGROOM_DEV", cluster.folder().join("data")).env("STRONGROOM_BIN", binary());
    let output = tests.output().expect("the process runs");
    let printed = output_text(&output);
    println!("{printed}");
    assert!(output.status.success(), "pytest ended with {}", output.status);
    assert!(printed.contains(" passed") && !printed.contains(" skipped"), "a test was left out");
}
