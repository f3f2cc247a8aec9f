//! Compares the rate of issuing P-256 certificates with Vault's `pki/sign`, and checks that
//! certificates do not make the replicated state grow.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `BENCH_CERTIFICATES`. With
//! 5 or more rounds, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::load::{LoadTarget, Pacing, Request, Workload};
use benches::report::{ResultRow, Spread, rate, report_thresholds};
use benches::vault::VaultCluster;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::{CertificateUsage, CreateCa, PutProfile, Span};

const CONNECTIONS: usize = 64;
const ROUNDS_FULL: usize = 5;
const SIGN: &str = "/v1/cas/root/profiles/web/sign";

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let mut params = rcgen::CertificateParams::new(["www.shop.example".into()]).expect("a name");
    params.distinguished_name.push(rcgen::DnType::CommonName, "www.shop.example");
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let csr = params.serialize_request(&key).and_then(|csr| csr.pem()).expect("a request");
    let body = json!({"csr": csr, "ttl": "24h"});
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let ratios = [compare(1, &body, rounds).await, compare(3, &body, rounds).await];
    let [before, after] = state_sizes(&body).await;
    println!("FIGURE bytes of a snapshot before and after the certificates = {before}, {after}");
    let thresholds = [
        ("at least twice Vault's rate", ratios.iter().all(|ratio| ratio.median >= 2.0)),
        // The state has a hash for each full segment of the audit log.
        ("the state grows by less than 4 KiB", after < before + 4_096),
    ];
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}

async fn start(nodes: usize) -> (DevCluster, LoadTarget) {
    let options = ClusterOptions { nodes, segment_leaves: 1 << 16, ..ClusterOptions::default() };
    let cluster = DevCluster::start(&options).await;
    let client = cluster.client();
    let new = CreateCa { name: "root".into(), subject: "CN=Root".into(), ..CreateCa::default() };
    client.create_ca(&new).await.expect("a CA");
    let caller: Value =
        client.call(client::Request::get("/v1/auth/self")).await.expect("a caller").value;
    let profile = PutProfile {
        requesters: vec![caller["principal"].as_str().expect("a principal").into()],
        dns_names: vec!["*.shop.example".into()],
        usages: vec![CertificateUsage::Server, CertificateUsage::Client],
        max_ttl: Span(86_400_000),
        ..PutProfile::default()
    };
    client.put_profile("root", "web", &profile).await.expect("a profile");
    // Vault's callers use its active node too.
    let leader = target(&cluster).only(cluster.leader().await);
    (cluster, leader)
}

async fn compare(nodes: usize, body: &Value, rounds: usize) -> Spread {
    let (_cluster, ours) = start(nodes).await;
    let vault = VaultCluster::start(nodes).await;
    vault.enable_pki().await;
    let sides = [(ours, SIGN), (vault.target(), "/v1/pki/sign/web")];
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    let mut measured = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        for side in [round % 2, (round + 1) % 2] {
            let (target, path) = &sides[side];
            let load = Workload::same(target, path, body);
            measured[side].push(target.drive(&load, Pacing::Closed, CONNECTIONS, duration).await);
        }
    }
    assert!(vault.is_first_node_active().await, "Vault has forwarded requests");
    for (side, rounds) in ["Strongroom".into(), vault.name().await].iter().zip(&measured) {
        println!(
            "FIGURE {nodes} nodes, {side}: certificates/s = {}",
            ResultRow::new(side, rounds).rate.format(0)
        );
    }
    let ratio = Spread::from_ratios(&measured[0], &measured[1], rate);
    println!("FIGURE {nodes} nodes: rate relative to Vault = {}", ratio.format(1));
    ratio
}

async fn state_sizes(body: &Value) -> [u64; 2] {
    let (cluster, target) = start(1).await;
    let mut sizes = [0; 2];
    for (size, count) in sizes.iter_mut().zip([1, env_or("BENCH_CERTIFICATES", 200)]) {
        target.send_all(count, |_| Request::json(&target.token, SIGN, body)).await;
        let snapshot: Value = target.post_json("/v1/cluster/snapshot", &json!({})).await;
        let index = snapshot["index"].as_u64().expect("an index");
        let folder = cluster.nodes[0].data_dir.join("replica/snapshots");
        let files = std::fs::read_dir(folder).expect("a folder").flatten();
        let own = files.filter(|file| {
            file.file_name().to_string_lossy().starts_with(&format!("{index:020}-"))
        });
        *size = own.map(|file| file.metadata().expect("a file").len()).sum();
        assert!(*size > 0, "the snapshot is missing");
    }
    sizes
}
