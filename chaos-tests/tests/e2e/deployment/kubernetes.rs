//! Tests the Helm chart on a real Kubernetes cluster. The scripts that start the cluster and run
//! the test are in `chaos-tests/kubernetes`.

use std::path::Path;
use std::process::{Command, Stdio};

use chaos_tests::dev_cluster::binary;
use chaos_tests::requirements::tool;
use tempfile::TempDir;

use crate::e2e::support::{figure, size};

#[test]
fn fresh_installs_pass_helm_test_and_the_first_encryption() {
    let installs = size("CHAOS_INSTALLS", 1);
    run(&["install", "uninstall"].repeat(installs));
    figure("fresh installs", installs);
}

#[test]
fn a_release_is_upgraded_scaled_and_rolled_back() {
    run(&[
        "install",
        "upgrade",
        "scale_up",
        "scale_down",
        "scale_to_one",
        "set_pin",
        "roll_back_after_a_new_secret",
    ]);
}

fn run(steps: &[&str]) {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("kubernetes");
    let folder = TempDir::with_prefix("strongroom-kubernetes-").expect("a temporary folder");
    // `--pdeathsig` shuts the Kubernetes cluster down even if this test process is killed.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "TERM"]).arg(scripts.join("with-cluster.sh")).arg(folder.path());
    command.arg(scripts.join("scenario.sh")).args(steps).stdin(Stdio::null());
    command.env("KUBERNETES_PATH", tool("KUBERNETES_PATH")).env("STRONGROOM_BIN", binary());
    let status = command.status().expect("setpriv runs");
    assert!(status.success(), "{status}; the logs are in {}", folder.keep().display());
}
