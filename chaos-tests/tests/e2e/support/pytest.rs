//! Runs the Python tests of a protocol's clients.

use std::path::Path;
use std::process::Command;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary, reserve_address};
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;

/// Defines one test for each Python file in `chaos-tests/DIRECTORY`, with a cluster of that many nodes.
macro_rules! python_tests {
    ($interpreter:literal, $directory:literal; $($name:ident: $file:literal, $nodes:literal;)+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            use chaos_tests::dev_cluster::ClusterOptions;

            let options = ClusterOptions { nodes: $nodes, ..ClusterOptions::default() };
            $crate::e2e::support::pytest::pytest_in($interpreter, $directory, $file, &options).await;
        }
    )+};
}
pub(crate) use python_tests;

/// Runs one file in `chaos-tests/PROTOCOL`, or one `FILE::TEST`, against a new cluster.
pub(crate) async fn pytest(protocol: &str, file: &str, nodes: usize) {
    pytest_with(protocol, file, &ClusterOptions { nodes, ..ClusterOptions::default() }).await;
}

pub(crate) async fn pytest_with(protocol: &str, file: &str, options: &ClusterOptions) {
    pytest_in("STRONGROOM_PROTOCOL_PYTHON", protocol, file, options).await;
}

/// `interpreter` is the variable that names the Python interpreter.
pub(crate) async fn pytest_in(
    interpreter: &str,
    protocol: &str,
    file: &str,
    options: &ClusterOptions,
) {
    pytest_on(&DevCluster::start(options).await, interpreter, protocol, file);
}

/// Like [`pytest_in`], against a cluster that the caller has prepared.
pub(crate) fn pytest_on(cluster: &DevCluster, interpreter: &str, protocol: &str, file: &str) {
    let script = r#". "$0/env" && . "$0/vault.env" && . "$0/aws.env" && exec "$1" -B -m pytest -p no:cacheprovider -q --tb=short "$2""#;
    let python = tool(interpreter);
    let mut tests = Command::new("sh");
    tests.args(["-c", script]).arg(cluster.ca.parent().unwrap()).arg(python).arg(file);
    tests.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(protocol));
    // SeaweedFS needs this many.
    let ports = [(); 8].map(|()| reserve_address().port().to_string());
    let output =
        tests.env("STRONGROOM_BIN", binary()).env("FREE_PORTS", ports.join(",")).output().unwrap();
    let printed = output_text(&output);
    println!("{printed}");
    assert!(output.status.success(), "pytest ended with {}", output.status);
    assert!(printed.contains(" passed") && !printed.contains(" skipped"), "a test was left out");
}
