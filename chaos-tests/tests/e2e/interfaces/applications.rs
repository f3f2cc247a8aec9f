//! Tests JWTs, OpenID discovery and the examples with generated clients, mostly with the scripts in
//! `chaos-tests/tours/applications`.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};

use crate::e2e::support::pytest::{pytest_in, pytest_on};

const PYTHON: &str = "STRONGROOM_CLIENT_PYTHON";
const SCRIPTS: &str = "tours/applications";

/// Restarts a node with its own address as the issuer, and returns that URL.
pub(super) async fn set_issuer_url(cluster: &mut DevCluster, node: usize) -> String {
    let url = format!("https://{}", cluster.nodes[node].address);
    let section = format!("[api]\nissuer_url = \"{url}\"\n");
    cluster.reconfigure(node, |config| config.replace("[api]\n", &section)).await;
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verifier_needs_only_the_issuer_url() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let discovery = client::Request::get("/.well-known/openid-configuration");
    assert_eq!(cluster.client().send(discovery).await.unwrap().status, 404);
    set_issuer_url(&mut cluster, 0).await;
    pytest_on(&cluster, PYTHON, SCRIPTS, "test_jwt.py");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubernetes_accepts_client_certificates_and_jwts() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    set_issuer_url(&mut cluster, 0).await;
    pytest_on(&cluster, PYTHON, SCRIPTS, "test_kubernetes.py");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_examples_outlive_their_node_and_their_session() {
    pytest_in(PYTHON, SCRIPTS, "test_examples.py", &ClusterOptions::three_nodes()).await;
}
