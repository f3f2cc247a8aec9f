//! Runs the Python client's test suite (`clients/python/tests`) against a disposable cluster.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;

const RUNTIMES: &str = "tests/test_runtimes.py";
const CUSTOMER_KEYS: &str = "tests/test_customer_keys.py";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_python_client_passes_its_tests() {
    let slow = ["--ignore", RUNTIMES, "--ignore", CUSTOMER_KEYS];
    run_tests(&ClusterOptions::three_nodes(), &slow).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_python_client_works_in_every_runtime() {
    run_tests(&ClusterOptions::default(), &[RUNTIMES]).await;
}

/// These tests start their own cluster.
#[test]
fn the_python_client_serves_a_key_for_each_customer() {
    assert_passes(&mut pytest(&[CUSTOMER_KEYS]));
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

/// Runs the tests that pytest's `arguments` select against a new cluster.
async fn run_tests(options: &ClusterOptions, arguments: &[&str]) {
    let mut tests = pytest(arguments);
    let cluster = DevCluster::start(options).await;
    assert_passes(tests.env("STRONGROOM_DEV", cluster.folder().join("data")));
}

fn pytest(arguments: &[&str]) -> Command {
    let mut tests = Command::new(tool("STRONGROOM_CLIENT_PYTHON"));
    tests.args(["-B", "-m", "pytest", "-p", "no:cacheprovider", "-rs"]).args(arguments);
    tests.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/python"));
    tests.env("STRONGROOM_BIN", binary());
    tests
}

fn assert_passes(tests: &mut Command) {
    let output = tests.output().expect("the process runs");
    let printed = output_text(&output);
    println!("{printed}");
    assert!(output.status.success(), "pytest ended with {}", output.status);
    assert!(printed.contains(" passed") && !printed.contains(" skipped"), "a test was left out");
}
