//! Installs the Helm chart of release 0.1 by following its post-install instructions, as the
//! starting point for upgrade tests.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::released::Release;
use chaos_tests::kube::callers::ServiceEndpoint;
use chaos_tests::kube::helm::Chart;
use chaos_tests::kube::{Kubernetes, NAMESPACE};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::{INSTALL_TIMEOUT, NAME, commands, expect_stdout};

/// The Helm chart and binary of release 0.1.
pub(super) struct ReleasedChart {
    chart: Chart,
    _folder: TempDir,
}

pub(super) fn released() -> ReleasedChart {
    let program = Release::V0_1.program();
    let folder = tempfile::tempdir().expect("a temporary folder");
    let archive = folder.path().join("chart.tar");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut git = Command::new("git");
    git.arg("-C").arg(root).args(["archive", "--output"]).arg(&archive);
    expect_stdout(
        &git.args([Release::V0_1.commit(), "helm/strongroom"]).output().expect("git is there"),
    );
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(archive).arg("-C").arg(folder.path());
    expect_stdout(&tar.output().expect("tar is there"));
    let chart = Chart { folder: folder.path().join("helm/strongroom"), program };
    ReleasedChart { chart, _folder: folder }
}

/// Installs three nodes from the 0.1 chart with its manual steps: create the PIN secret, run
/// `init`, then `join` the other two.
pub(super) async fn install_released(
    kube: &Kubernetes,
    released: &ReleasedChart,
) -> ServiceEndpoint {
    let pin = format!(
        "kubectl -n {NAMESPACE} create secret generic strongroom-pin --from-literal=pin=a-pin-of-this-test"
    );
    expect_stdout(&kube.run_script(&pin).await);
    kube.helm(&released.chart, &json!({})).await.expect("the chart installs");
    for pod in 0..3 {
        let deadline = Instant::now() + INSTALL_TIMEOUT;
        while released_phase(kube, pod).await != "uninitialised" {
            assert!(Instant::now() < deadline, "pod {pod} does not answer");
            sleep(Duration::from_millis(100)).await;
        }
    }
    let notes = kube.notes(&released.chart, &json!({})).await;
    let script = commands(&notes);
    let script: Vec<_> = script.lines().filter(|line| line.starts_with("kubectl")).collect();
    let [init, cat, remove, join] = script[..] else { panic!("other commands: {notes}") };
    let bootstrapped = expect_stdout(&kube.run_script(&[init, cat, remove].join("\n")).await);
    let bootstrapped: Value = serde_json::from_str(&bootstrapped).expect("JSON");
    let text = |field: &str| bootstrapped[field].as_str().expect("a text").to_owned();
    let endpoint = ServiceEndpoint {
        address: kube.external_address(NAME, 8443),
        ca: text("ca"),
        token: text("token"),
    };
    std::fs::write(kube.operator_dir().join("ca.pem"), &endpoint.ca).expect("written");

    // The remaining nodes join with a token that an operator has pre-approved.
    let grant = format!(
        "kubectl -n {NAMESPACE} port-forward service/{NAME} 8443 >/dev/null &\n\
         export STRONGROOM_ADDR=https://localhost:8443 STRONGROOM_CACERT=ca.pem\n\
         export STRONGROOM_TOKEN={}\n\
         until strongroom status >/dev/null 2>&1; do sleep 0.2; done\n\
         strongroom cluster join-token --name-pattern '{NAME}-*' --uses 2 --auto-approve \
         --operator-key operator.pem -o json",
        endpoint.token
    );
    let created = expect_stdout(&kube.run_script(&grant).await);
    let created: Value = serde_json::from_str(&created).expect("JSON");
    let token = created["token"].as_str().expect("a token");
    for pod in 1..3 {
        let join = join.replace(&format!("{NAME}-1"), &format!("{NAME}-{pod}"));
        expect_stdout(&kube.run_script(&format!("printf %s {token} | {join}")).await);
    }
    kube.wait(INSTALL_TIMEOUT).await;
    endpoint
}

async fn released_phase(kube: &Kubernetes, pod: usize) -> String {
    let (name, config) =
        (format!("{NAME}-{pod}"), format!("/etc/strongroom/config/{NAME}-{pod}.toml"));
    let output = kube.exec(&name, &["strongroom", "health", "--config", &config]).await;
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
