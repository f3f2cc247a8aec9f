//! Installs the Helm chart of release 0.1 by following its post-install instructions, as the
//! starting point for upgrade tests.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::released::Release;
use chaos_tests::kube::callers::ServiceEndpoint;
use chaos_tests::kube::{self, Namespace};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempPath};
use tokio::time::{Instant, sleep};

use super::{INSTALL_TIMEOUT, NAME, commands, expect_stdout};

/// The default image of the 0.1 chart.
const IMAGE: &str = "ghcr.io/strongroom-kms/strongroom:0.1.0";

/// Builds an image archive with the binary of release 0.1.
pub(super) fn released_image() -> TempPath {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let program = folder.path().join("strongroom");
    std::os::unix::fs::symlink(Release::V0_1.program(), &program).expect("the link is created");
    let archive = NamedTempFile::new().expect("a temporary file").into_temp_path();
    let mut build = Command::new(kube::script("image.sh"));
    build.arg(&archive).args([IMAGE, r#"["strongroom"]"#]).arg(program).args(["cat", "rm"]);
    expect_stdout(&build.output().expect("there is a shell"));
    archive
}

/// Installs three nodes from the 0.1 chart with its manual steps: create the PIN secret, run
/// `init`, then `join` the other two.
pub(super) async fn install_released(kube: &Namespace) -> ServiceEndpoint {
    kube.run("kubectl create secret generic strongroom-pin --from-literal=pin=a-pin-of-this-test")
        .await;
    let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/released/strongroom-0.1.0.tgz");
    let notes = kube.helm(&chart, &json!({})).await;
    for pod in 0..3 {
        let deadline = Instant::now() + INSTALL_TIMEOUT;
        while released_phase(kube, pod).await != "uninitialised" {
            assert!(Instant::now() < deadline, "pod {pod} does not answer");
            sleep(Duration::from_secs(1)).await;
        }
    }
    let script = commands(&notes);
    let script: Vec<_> = script.lines().filter(|line| line.starts_with("kubectl")).collect();
    let [init, cat, remove, join] = script[..] else { panic!("other commands: {notes}") };
    let bootstrapped = kube.run(&[init, cat, remove].join("\n")).await;
    let bootstrapped: Value = serde_json::from_str(&bootstrapped).expect("JSON");
    let text = |field: &str| bootstrapped[field].as_str().expect("a text").to_owned();
    let endpoint = ServiceEndpoint {
        address: kube.forward(NAME, 8443).await,
        ca: text("ca"),
        token: text("token"),
    };
    std::fs::write(kube.folder().join("ca.pem"), &endpoint.ca).expect("written");

    // The remaining nodes join with a token that an operator has pre-approved.
    let grant = format!(
        "export STRONGROOM_ADDR=https://{address} STRONGROOM_CACERT=ca.pem STRONGROOM_TOKEN={token}\n\
         until '{program}' status >/dev/null 2>&1; do sleep 1; done\n\
         '{program}' cluster join-token --name-pattern '{NAME}-*' --uses 2 --auto-approve \
         --operator-key operator.pem -o json",
        address = endpoint.address,
        token = endpoint.token,
        program = Release::V0_1.program().display()
    );
    let created = kube.run(&grant).await;
    let created: Value = serde_json::from_str(&created).expect("JSON");
    let token = created["token"].as_str().expect("a token");
    for pod in 1..3 {
        let join = join.replace(&format!("{NAME}-1"), &format!("{NAME}-{pod}"));
        kube.run(&format!("printf %s {token} | {join}")).await;
    }
    kube.await_rollout(INSTALL_TIMEOUT).await;
    endpoint
}

async fn released_phase(kube: &Namespace, pod: usize) -> String {
    let config = format!("/etc/strongroom/config/{NAME}-{pod}.toml");
    let health = format!("kubectl exec {NAME}-{pod} -- strongroom health --config {config}");
    let output = kube.try_run(&health).await;
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
