//! Tests the Helm chart on a real Kubernetes cluster. The scripts that start the cluster and run
//! the test are in `chaos-tests/kubernetes`.

use chaos_tests::kube;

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
    kube::with_cluster(|mut command| {
        let status = command.arg(kube::script("scenario.sh")).args(steps).status();
        let status = status.expect("setpriv runs");
        assert!(status.success(), "{status}");
    });
}
