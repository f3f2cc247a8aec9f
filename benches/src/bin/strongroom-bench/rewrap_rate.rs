//! Measures how fast an idle node rewraps keys after a KEK rotation, with the rate limit off. The
//! baseline is the HSM alone doing one decryption and one encryption per key with the same number
//! of workers.
//!
//! For SoftHSM, the baseline calls PKCS#11 directly. The embedded token has no PKCS#11 interface,
//! so it is saturated through `hsm::Slot`. Configure it with `REWRAP_KEYS` and `REWRAP_ROUNDS`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use benches::cluster::env_or;
use benches::report::Spread;
use benches::rotation;
use benches::token::{BenchToken, WrappedBlob, open, put_kek, run_phase, run_rate_phase, seal};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm};
use chaos_tests::joining_node::NodeFiles;
use crypto::{GcmCiphertext, SecretBytes};
use hsm::{KekId, RewrapRequest, WrappedKey};
use tokio::task::JoinSet;

/// A node's default number of HSM worker threads.
const WORKERS: usize = 4;
/// Wrapped keys per rewrap call, chosen so that the HSM is the only bottleneck.
const KEYS_PER_CALL: usize = 64;
const CONCURRENT_CALLS: usize = 8;
const OLD_KEK: KekId = KekId([1; 16]);
const NEW_KEK: KekId = KekId([2; 16]);

#[tokio::main]
pub(crate) async fn main() {
    let keys = env_or("REWRAP_KEYS", 2_000);
    let rounds = env_or("REWRAP_ROUNDS", 1);
    if let Some((phase, token)) = BenchToken::from_args() {
        match phase.as_str() {
            "prepare" => prepare(&token).await,
            "raw" => println!("{}", measure_raw(&token, keys).await),
            other => panic!("unknown phase {other}"),
        }
        return;
    }
    for (hsm_name, kind) in [("embedded", Hsm::Embedded), ("SoftHSM", Hsm::SoftHsm)] {
        let options = ClusterOptions { nodes: 1, hsm: kind, ..ClusterOptions::default() };
        let cluster = DevCluster::start(&options).await;
        rotation::prepare(&cluster, keys).await;
        let node_files = NodeFiles::create(&cluster.folder().join("raw"), "raw", kind);
        run_phase(&node_files, "prepare");
        let mut raw_rates = Vec::new();
        let mut ours = Vec::new();
        for round in 1..=rounds {
            raw_rates.push(run_rate_phase(&node_files, "raw"));
            ours.push(rotation::rate(&cluster).await);
            println!(
                "{hsm_name}, round {round} of {rounds}: raw {:.0}/s, re-wrapped {:.0}/s",
                raw_rates[round - 1],
                ours[round - 1]
            );
        }
        raw_rates.push(run_rate_phase(&node_files, "raw"));
        let [raw, ours] = [raw_rates, ours].map(|rates| Spread::of(rates).median);
        println!("FIGURE {hsm_name}: decrypt and encrypt, raw = {raw:.0}/s");
        println!("FIGURE {hsm_name}: re-wrapped = {ours:.0}/s");
        println!("FIGURE {hsm_name}: of raw = {:.2}", ours / raw);
    }
}

/// Creates two KEKs, and saves a typical wrapped key (32 bytes, with 120 bytes of AAD) to a file.
/// The child process that measures raw HSM speed uses it as input.
async fn prepare(token: &BenchToken) {
    let slot = token.slot(1).await;
    for kek in [OLD_KEK, NEW_KEK] {
        put_kek(&slot, kek).await;
    }
    let key = SecretBytes::from_zeroizing(vec![9; 32].into());
    let aad = vec![7; 120];
    let sealed = slot.wrap(OLD_KEK, key, aad.clone()).await.expect("the key is wrapped");
    slot.close().await;
    token.save("blob", &WrappedBlob { sealed: sealed.to_bytes(), aad });
}

/// Returns how many keys per second the HSM alone can decrypt and re-encrypt.
async fn measure_raw(token: &BenchToken, keys: usize) -> f64 {
    let blob: WrappedBlob = token.load("blob");
    let Some(bare) = token.log_in(WORKERS) else { return embedded_rate(token, blob, keys).await };
    let old = bare.kek(OLD_KEK);
    let new = bare.kek(NEW_KEK);
    let numbers: Vec<u64> = (0..keys as u64).collect();
    bare.rate(&numbers, |session, number| {
        let key = open(session, old, &blob);
        seal(session, new, *number, &key, &blob.aad);
    })
}

async fn embedded_rate(
    token: &BenchToken,
    WrappedBlob { sealed, aad }: WrappedBlob,
    keys: usize,
) -> f64 {
    let slot = token.slot(WORKERS).await;
    let sealed = GcmCiphertext::from_bytes(32, &sealed).expect("a blob");
    let wrapped = WrappedKey { kek: OLD_KEK, sealed, aad: aad.clone() };
    let blobs = vec![RewrapRequest { wrapped, new_aad: aad }; KEYS_PER_CALL];
    let calls = keys.div_ceil(KEYS_PER_CALL);
    let started_at = Instant::now();
    let next = Arc::new(AtomicUsize::new(0));
    let mut tasks = JoinSet::new();
    for _ in 0..CONCURRENT_CALLS {
        let slot = slot.clone();
        let blobs = blobs.clone();
        let next = Arc::clone(&next);
        tasks.spawn(async move {
            while next.fetch_add(1, Ordering::Relaxed) < calls {
                slot.rewrap(NEW_KEK, blobs.clone()).await.expect("the token works");
            }
        });
    }
    tasks.join_all().await;
    let rate = f64::from(u32::try_from(calls * KEYS_PER_CALL).expect("the count fits"))
        / started_at.elapsed().as_secs_f64();
    slot.close().await;
    rate
}
