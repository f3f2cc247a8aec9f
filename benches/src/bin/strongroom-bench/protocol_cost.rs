//! Compares the CPU time of a 64-byte encryption through the APIs of Vault, AWS KMS and AWS's
//! external key store (XKS) with the native API, on the same three nodes.
//!
//! Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_ROUNDS`. With 5 or more rounds, a
//! missed threshold fails the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::{env_or, target};
use benches::load::{Pacing, Request, Workload};
use benches::report::{ResultRow, Spread, report_thresholds, server_cpu_us};
use chaos_tests::aws::{Credentials, xks_request};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use serde_json::{Value, json};
use wire::Bytes64;

const CONNECTIONS: usize = 64;
/// The `host` header that the load generator sends.
const HOST: &str = "127.0.0.1";
const ROUNDS_FULL: usize = 5;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let [native, mut vault, mut aws] = [(); 3].map(|()| target(&cluster));
    let socket = |url: &Option<String>| url.as_ref()?.strip_prefix("https://")?.parse().ok();
    vault.addresses = cluster.nodes.iter().filter_map(|node| socket(&node.vault_address)).collect();
    aws.addresses = cluster.nodes.iter().filter_map(|node| socket(&node.aws_endpoint)).collect();
    let _: Value = native.post_json("/v1/keys", &json!({"name": "k"})).await;
    let plaintext = Bytes64(vec![7; 64]);
    let body = json!({"plaintext": plaintext});
    let credentials = Credentials::beside(&cluster.ca).expect("`dev` writes aws.env");
    let raw = json!({"name": "external", "algorithm": "aes-256-raw"});
    let _: Value = native.post_json("/v1/keys", &raw).await;
    let xks = Credentials::create_for_xks(&cluster.client(), None).await.expect("an access key");
    let load = |side| match side {
        0 => (&native, Workload::same(&native, "/v1/keys/k/encrypt", &body)),
        1 => (&vault, Workload::same(&vault, "/v1/transit/encrypt/k", &body)),
        2 => {
            let mut request =
                Request::json("", "/", &json!({"KeyId": "alias/k", "Plaintext": plaintext}));
            request.headers.extend(credentials.headers(HOST, "Encrypt", &request.body));
            (&aws, Workload::Same(request))
        }
        _ => {
            let fields =
                json!({"plaintext": plaintext, "ciphertextDataIntegrityValueAlgorithm": "SHA_256"});
            let (path, body) = xks_request("external", "encrypt", fields);
            let mut request = Request::json("", &path, &body);
            request.headers.extend(xks.xks_headers(HOST, &path, &request.body));
            (&aws, Workload::Same(request))
        }
    };
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.2));
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let mut measured = [(); 4].map(|()| Vec::new());
    for round in 0..rounds {
        // Rotate the order, so that drift affects all sides alike.
        for side in [0, 1, 2, 3].map(|place| (place + round) % 4) {
            let (target, load) = load(side);
            measured[side].push(target.drive(&load, Pacing::Closed, CONNECTIONS, duration).await);
        }
    }
    for (side, rounds) in
        ["native API", "Vault API", "AWS KMS API", "XKS API"].into_iter().zip(&measured)
    {
        let ResultRow { rate, server_cpu_us, .. } = ResultRow::new(side, rounds);
        println!(
            "FIGURE {side}: requests/s, CPU us/request = {:.0}, {:.1}",
            rate.median, server_cpu_us.median
        );
    }
    let [vault, aws] =
        [1, 2].map(|side| Spread::from_ratios(&measured[side], &measured[0], server_cpu_us));
    println!("FIGURE CPU per request, Vault API over native API = {}", vault.format(2));
    println!("FIGURE CPU per request, AWS KMS API over native API = {}", aws.format(2));
    let xks = Spread::from_ratios(&measured[3], &measured[2], server_cpu_us);
    println!("FIGURE CPU per request, XKS API over AWS KMS API = {}", xks.format(2));
    let thresholds = [
        ("Vault's API takes at most 1.2 times the CPU of the native API", vault.median <= 1.2),
        ("the AWS KMS API takes at most 1.4 times the CPU of the native API", aws.median <= 1.4),
        ("the XKS API takes at most 1.25 times the CPU of the AWS KMS API", xks.median <= 1.25),
    ];
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}
