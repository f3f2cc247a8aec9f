//! Compares installing OpenBao's Helm chart with ours, by commands typed and seconds until the
//! first encryption.
//!
//! Set `OPENBAO_CHART` to the chart's directory, and `OPENBAO_IMAGE` to an archive of the chart's
//! server image, as `docker save` writes it.

use std::path::PathBuf;

use chaos_tests::kube::{self, Namespace};
use serde_json::json;
use tokio::time::Instant;

use crate::e2e::deployment::helm;
use crate::e2e::support::figure;

/// The setup commands from OpenBao's guide "Highly Available OpenBao cluster with Integrated
/// Storage", with the default 3-of-5 unseal shares.
const SETUP_COMMANDS: &str = r#"
kubectl exec -ti demo-openbao-0 -- bao operator init >init.txt
kubectl exec -ti demo-openbao-0 -- bao operator unseal "$(share 1)"
kubectl exec -ti demo-openbao-0 -- bao operator unseal "$(share 2)"
kubectl exec -ti demo-openbao-0 -- bao operator unseal "$(share 3)"
kubectl exec -ti demo-openbao-1 -- bao operator raft join http://demo-openbao-0.demo-openbao-internal:8200
kubectl exec -ti demo-openbao-1 -- bao operator unseal "$(share 1)"
kubectl exec -ti demo-openbao-1 -- bao operator unseal "$(share 2)"
kubectl exec -ti demo-openbao-1 -- bao operator unseal "$(share 3)"
kubectl exec -ti demo-openbao-2 -- bao operator raft join http://demo-openbao-0.demo-openbao-internal:8200
kubectl exec -ti demo-openbao-2 -- bao operator unseal "$(share 1)"
kubectl exec -ti demo-openbao-2 -- bao operator unseal "$(share 2)"
kubectl exec -ti demo-openbao-2 -- bao operator unseal "$(share 3)"
kubectl exec -ti demo-openbao-0 -- bao login "$(root)"
kubectl exec -ti demo-openbao-0 -- bao secrets enable transit
kubectl exec -ti demo-openbao-0 -- bao write -f transit/keys/demo
kubectl exec -ti demo-openbao-0 -- bao write transit/encrypt/demo plaintext=YXR0YWNrIGF0IGRhd24K
"#;

/// Shell functions that replace the operator's manual steps: copying an unseal share or the root
/// token, and retrying until a server is ready.
const SHELL_HELPERS: &str = r#"
share() { sed -n "s/^Unseal Key $1: //p" init.txt; }
root() { sed -n 's/^Initial Root Token: //p' init.txt; }
again() { until "$@" 2>said; do sleep 0.2; done; }
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs OpenBao and its chart"]
async fn ours_takes_fewer_lines_and_less_time() {
    let named = |name| std::env::var_os(name).map(PathBuf::from).expect(name);
    let image = named("OPENBAO_IMAGE");
    if !kube::enter(module_path!(), "ours_takes_fewer_lines_and_less_time", Some(&image)) {
        return;
    }
    let kube = Namespace::create("demo-openbao").await;
    // OpenBao's default pods do not meet the cluster's `restricted` level.
    let level = "pod-security.kubernetes.io/enforce=baseline";
    kube.run(&format!("kubectl label namespace {} {level}", kube.name())).await;
    // Omit OpenBao's Kubernetes service registration, which the first encryption does not need.
    let config = "listener \"tcp\" {\n  tls_disable = 1\n  address = \"[::]:8200\"\n  \
                  cluster_address = \"[::]:8201\"\n}\nstorage \"raft\" {\n  path = \"/openbao/data\"\n}\n";
    let values = json!({
        "injector": {"enabled": false},
        "server": {
            // Start all pods at once, which is OpenBao's faster option.
            "podManagementPolicy": "Parallel",
            "ha": {"enabled": true, "raft": {"enabled": true, "config": config}},
        },
    });
    let started = Instant::now();
    kube.helm(&named("OPENBAO_CHART"), &values).await;
    let lines: Vec<_> = SETUP_COMMANDS.lines().filter(|line| !line.is_empty()).collect();
    let script: String = lines.iter().map(|line| with_retry(line)).collect();
    let output = kube.run(&format!("{SHELL_HELPERS}{script}")).await;
    let theirs = started.elapsed();
    assert!(output.contains("vault:v1:"), "{output}");
    drop(kube);

    let (ours, our_lines) = helm::first_encryption().await;
    figure("OpenBao: lines typed from an install to the first encryption", 1 + lines.len());
    figure("OpenBao: seconds", format!("{:.1}", theirs.as_secs_f64()));
    figure("Strongroom: lines typed from an install to the first encryption", our_lines);
    figure("Strongroom: seconds", format!("{:.1}", ours.as_secs_f64()));
    assert!(ours < theirs && our_lines < 1 + lines.len());
}

fn with_retry(command: &str) -> String {
    match command.split_once(" >") {
        Some((command, file)) => format!("again {command} >{file}\n"),
        None => format!("again {command}\n"),
    }
}
