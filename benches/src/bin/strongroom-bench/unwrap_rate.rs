//! Compares the server's uncached key unwrap path with direct PKCS#11 calls, using distinct keys
//! and the same number of workers in alternating rounds.
//!
//! Configure it with `UNWRAP_KEYS`, `UNWRAP_ROUNDS` and `UNWRAP_WORKERS`. Results are printed as
//! `FIGURE name = value`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use benches::cluster::env_or;
use benches::report::Spread;
use benches::token::{BenchToken, WrappedBlob, open, put_kek, run_phase, run_rate_phase};
use chaos_tests::dev_cluster::Hsm;
use chaos_tests::joining_node::NodeFiles;
use crypto::SecretBytes;
use crypto::wrapped;
use model::{EpochState, KekEpoch, KeyTraits, WrappedMaterial};
use model_types::{Algorithm, Epoch, KekId, KeyId, Lineage, NodeId, Purpose, Time, Version};
use tokio::task::JoinSet;
use wrapping::KeyBinding;

const KEK: KekId = KekId([7; 16]);
/// The number of concurrent unwrap requests.
const CALLERS: usize = 64;

#[tokio::main]
pub(crate) async fn main() {
    let keys = env_or("UNWRAP_KEYS", 2_000);
    let workers = usize::try_from(env_or("UNWRAP_WORKERS", 4)).expect("the count fits in usize");
    if let Some((phase, token)) = BenchToken::from_args() {
        match phase.as_str() {
            "prepare" => prepare(&token, keys).await,
            "raw" => measure_raw(&token, workers),
            "key-service" => measure_unwrap(&token, workers).await,
            other => panic!("unknown phase {other}"),
        }
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let node_files = NodeFiles::create(folder.path(), "raw", Hsm::SoftHsm);
    run_phase(&node_files, "prepare");
    let mut raw_rates = Vec::new();
    let mut ours = Vec::new();
    let mut ratios = Vec::new();
    for round in 1..=env_or("UNWRAP_ROUNDS", 1) {
        let raw = run_rate_phase(&node_files, "raw");
        let service_rate = run_rate_phase(&node_files, "key-service");
        println!("round {round}: raw {raw:.0}/s, key service {service_rate:.0}/s");
        raw_rates.push(raw);
        ours.push(service_rate);
        ratios.push(service_rate / raw);
    }
    let ratio = Spread::of(ratios.into_iter());
    println!("FIGURE keys = {keys}");
    println!("FIGURE workers = {workers}");
    println!("FIGURE C_Decrypt, raw = {:.0}/s", Spread::of(raw_rates.into_iter()).median);
    println!(
        "FIGURE cold unwraps in the key service = {:.0}/s",
        Spread::of(ours.into_iter()).median
    );
    let Spread { median, min, max, .. } = ratio;
    println!("FIGURE of raw = {median:.2} ({min:.2} to {max:.2})");
}

fn key_binding(key: usize) -> KeyBinding {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&(key as u64).to_be_bytes());
    KeyBinding {
        lineage: Lineage([1; 16]),
        key: KeyId(id),
        version: Version::FIRST,
        algorithm: Algorithm::Aes256Gcm,
        purpose: Purpose::EncryptDecrypt,
        traits: KeyTraits::default(),
        is_migrated: false,
    }
}

async fn prepare(token: &BenchToken, keys: u64) {
    let slot = token.slot(4).await;
    let epoch = KekEpoch {
        epoch: Epoch(1),
        kek: KEK,
        state: EpochState::Active,
        shares: [].into(),
        canary: put_kek(&slot, hsm::KekId(KEK.0)).await,
        acknowledged: [].into(),
        forgotten: [].into(),
        made_by: NodeId(1),
        made_at: Time(0),
    };
    let mut wrapped_keys = Vec::new();
    let mut blobs = Vec::new();
    for key in 0..usize::try_from(keys).expect("the count fits in usize") {
        let secret = SecretBytes::random(32).expect("randomness");
        let material =
            wrapping::wrap(&slot, &epoch, &key_binding(key), secret).await.expect("wrapped");
        let aad_fields = key_binding(key).aad_fields(32);
        let parsed = wrapped::parse(&material.blob, &aad_fields).expect("the wrapped key parses");
        let aad = wrapped::aad(parsed.suite, parsed.kek, &aad_fields);
        blobs.push(WrappedBlob { sealed: parsed.sealed.to_bytes(), aad });
        wrapped_keys.push(material.blob);
    }
    slot.close().await;
    token.save("wrapped", &wrapped_keys);
    token.save("blobs", &blobs);
}

fn measure_raw(token: &BenchToken, workers: usize) {
    let blobs: Vec<WrappedBlob> = token.load("blobs");
    let token = token.log_in(workers).expect("a PKCS#11 token");
    let kek = token.kek(hsm::KekId(KEK.0));
    println!("{}", token.rate(&blobs, |session, blob| drop(open(session, kek, blob))));
}

async fn measure_unwrap(token: &BenchToken, workers: usize) {
    let slot = token.slot(workers).await;
    let wrapped: Vec<Vec<u8>> = token.load("wrapped");
    let wrapped: Arc<Vec<WrappedMaterial>> = Arc::new(
        wrapped.into_iter().map(|blob| WrappedMaterial { epoch: Epoch(1), blob }).collect(),
    );
    let next = Arc::new(AtomicUsize::new(0));
    let started_at = Instant::now();
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let slot = slot.clone();
        let wrapped = Arc::clone(&wrapped);
        let next = Arc::clone(&next);
        callers.spawn(async move {
            loop {
                let key = next.fetch_add(1, Ordering::Relaxed);
                let Some(material) = wrapped.get(key) else { return };
                let opened = wrapping::unwrap(&slot, &key_binding(key), material)
                    .await
                    .expect("the key unwraps");
                assert_eq!(opened.len(), 32);
            }
        });
    }
    callers.join_all().await;
    #[expect(clippy::cast_precision_loss, reason = "a count of keys is far below 2^52")]
    let rate = wrapped.len() as f64 / started_at.elapsed().as_secs_f64();
    slot.close().await;
    println!("{rate}");
}
