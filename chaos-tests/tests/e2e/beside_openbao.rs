//! An install of OpenBao's chart beside ours: the lines that a person types, and the seconds until
//! the first encryption.
//!
//! OpenBao and its chart come from elsewhere: `OPENBAO_CHART` names the chart's folder, `OPENBAO` a folder
//! with the programs of its image (`bao` and `docker-entrypoint.sh`).

use std::path::PathBuf;

use chaos_tests::kube::helm::Chart;
use chaos_tests::kube::{Kubernetes, Version};
use serde_json::json;
use tokio::time::Instant;

use super::deploy;
use super::support::figure;

/// As its manual has it ("Highly Available OpenBao cluster with Integrated Storage"), with the shares
/// that `init` makes by itself: five, of which three open a node.
const BY_HAND: &str = r#"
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

/// What a person does between two commands: reads a share or a token, and copies it. A server that has
/// just been unsealed, or told to join, takes a moment; a person types the command again.
const PERSON: &str = r#"
share() { sed -n "s/^Unseal Key $1: //p" init.txt; }
root() { sed -n 's/^Initial Root Token: //p' init.txt; }
again() { until "$@" 2>said; do sleep 0.2; done; }
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs OpenBao and its chart"]
async fn ours_takes_fewer_lines_and_less_time() {
    let named = |name| std::env::var_os(name).map(PathBuf::from).expect(name);
    let chart = Chart { folder: named("OPENBAO_CHART"), program: named("OPENBAO") };
    let kube = Kubernetes::start(Version::default());
    // Without the API server there is nothing that a node could register itself with.
    let config = "listener \"tcp\" {\n  tls_disable = 1\n  address = \"[::]:8200\"\n  \
                  cluster_address = \"[::]:8201\"\n}\nstorage \"raft\" {\n  path = \"/openbao/data\"\n}\n";
    let values = json!({
        "injector": {"enabled": false},
        "server": {
            // All pods at once, which is the quicker way for it.
            "podManagementPolicy": "Parallel",
            "ha": {"enabled": true, "raft": {"enabled": true, "config": config}},
        },
    });
    let began = Instant::now();
    kube.helm(&chart, &values).await.expect("it installs");
    deploy::until("its pods are there", deploy::INSTALL_MAX, || kube.pods().len() == 3).await;
    let lines: Vec<_> = BY_HAND.lines().filter(|line| !line.is_empty()).collect();
    let typed: String = lines.iter().map(|line| again(line)).collect();
    let said = deploy::finished(&kube.type_in(&format!("{PERSON}{typed}")).await);
    let theirs = began.elapsed();
    assert!(said.contains("vault:v1:"), "{said}");
    drop(kube);

    let (ours, our_lines) = deploy::first_encryption().await;
    figure("OpenBao: lines typed from an install to the first encryption", 1 + lines.len());
    figure("OpenBao: seconds", format!("{:.1}", theirs.as_secs_f64()));
    figure("Strongroom: lines typed from an install to the first encryption", our_lines);
    figure("Strongroom: seconds", format!("{:.1}", ours.as_secs_f64()));
    assert!(ours < theirs && our_lines < 1 + lines.len());
}

fn again(command: &str) -> String {
    match command.split_once(" >") {
        Some((command, file)) => format!("again {command} >{file}\n"),
        None => format!("again {command}\n"),
    }
}
