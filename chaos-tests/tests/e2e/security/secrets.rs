//! Tests that secrets never appear in files, logs or network traffic, whether raw, in hex or in
//! base64.
//!
//! The first test searches for secrets that clients know: plaintexts, data keys, tokens and PINs.
//! The second searches for key material, which it obtains by unwrapping a node's stored keys with a
//! copy of its HSM token and PIN.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::checks::secrecy::scanner::{Scanner, encodings, regular_files};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, Hsm, PeerNetwork, SoftHsm};
use chaos_tests::proxy::{PeerProxy, Route};
use client::Client;
use crypto::GcmCiphertext;
use crypto::wrapped::{self, WrapContext};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, KeyType, ObjectClass};
use hsm::{KekId, PoolOptions, Slot, TokenConfig};
use memchr::memmem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep};
use wire::{Algorithm, Bytes64, CreateKey, DataKeyRequest, Decrypt, Encrypt};

use crate::e2e::approvals::{Team, approve, held};
use crate::e2e::audit::receivers::Receivers;
use crate::e2e::security::kek_extraction::{log_in, run_with_token};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::text;
use crate::e2e::support::{figure, metrics, test_path, trim_zeros};

/// Files in which `strongroom dev` deliberately stores credentials for its user.
const MEANT_TO_HOLD_SECRETS: [&str; 6] =
    ["env", "aws.env", "vault.env", "token", "cluster.json", "pin"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_secret_is_written_down() {
    let cluster = DevCluster::bootstrap(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    let name = "canary";
    let create = CreateKey { name: name.to_owned(), ..CreateKey::default() };
    client.create_key(&create).await.expect("created");
    let plaintext = b"the canary sings in nobody's log, 0123456789".to_vec();
    for node in cluster.alive() {
        use_key(&cluster.direct(node), name, &plaintext).await;
    }
    let request = DataKeyRequest { bits: 256, ..DataKeyRequest::default() };
    let data_key = client.data_key(name, &request).await.expect("a data key");
    let data_key = data_key.plaintext.expect("the plaintext was requested").expose(<[u8]>::to_vec);
    client.snapshot().await.expect("a snapshot, which is a file as well");

    let pin = fs::read(cluster.folder().join("data/n1/pin")).expect("dev writes it");
    let secrets = [
        ("plaintext".to_owned(), plaintext),
        ("data key".to_owned(), data_key),
        ("token".to_owned(), cluster.token.clone().into_bytes()),
        ("PIN".to_owned(), pin.trim_ascii().to_vec()),
    ];
    let mut targets = files(cluster.folder());
    targets.retain(|location| !MEANT_TO_HOLD_SECRETS.iter().any(|file| location.is_file(file)));
    let matches = search(&targets, &secrets);
    // Positive control: the search must find the token in the `env` file.
    let env = files(cluster.folder()).into_iter().filter(|location| location.is_file("env"));
    assert!(
        !search(&env.collect::<Vec<_>>(), &secrets).is_empty(),
        "the search missed a known secret"
    );
    figure("files searched", targets.len());
    figure("bytes searched", bytes(&targets));
    figure("secrets found", matches.len());
    assert!(targets.len() > 3 && matches.is_empty(), "{} files: {matches:?}", targets.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_secret_input_is_in_a_response_approval_export_log_or_file() {
    let team = Team::start(1).await;
    let Team { cluster, ann, bob, .. } = &team;
    let outside = tempfile::tempdir().unwrap();
    let (Receivers { http, vkey, .. }, _running) = Receivers::start(outside.path()).await;
    let mut secrets = Vec::new();
    let mut secret = |name: &str| {
        let value = format!("{name}-0123456789abcdef");
        secrets.push((name.to_owned(), value.clone().into_bytes()));
        value
    };
    let sink = |kind: &str, path: String, field: &str, value: String| json!({"kind": kind, "options": {"url": format!("http://{http}/{path}"), field: value}});
    let witness = json!({"url": format!("http://{http}/{}", secret("witness")), "vkey": vkey});
    let requests = [
        ("POST /v1/audit/sinks", sink("webhook", secret("path"), "secret", secret("signing"))),
        (
            "POST /v1/audit/sinks",
            sink("otlp", format!("?key={}", secret("query")), "authorization", secret("header")),
        ),
        ("PATCH /v1/audit/witnesses", json!({"witnesses": [witness]})),
    ];
    let material = outside.path().join("material");
    fs::write(&material, secret("imported")).unwrap();
    let mut shown = run_cli(
        cluster,
        &format!("key import hook {} --algorithm hmac-sha256 --text", material.display()),
        0,
    );
    shown += &run_cli(cluster, "key create transport --algorithm aes-256-kwp", 0);
    shown += &run_cli(cluster, &format!("wrap --key transport {} --text", material.display()), 0);

    team.enable_dual_control();
    for (call, body) in requests {
        let pending = held(ann.send(call, body.clone()).await);
        let request = approve(bob, &pending).await.ok();
        let execute = format!("POST /v1/approvals/{}/execute", text(&pending["id"]));
        shown += &json!([pending, request, ann.send(&execute, body).await.ok()]).to_string();
    }
    for line in [
        "approval list -o json",
        "audit sinks list -o json",
        "audit witnesses list -o json",
        "audit search -o json",
        "cluster status -o json",
        "export-config --out exported",
        "audit export --jsonl audit.jsonl",
        "report --out evidence",
    ] {
        shown += &run_cli(cluster, line, 0);
    }
    cluster.client().snapshot().await.expect("a snapshot, which is a file as well");
    assert!(shown.contains(&format!("{http}/...")), "{shown}");

    let mut targets = files(cluster.folder());
    assert!(targets.iter().any(|target| target.is_file("server.log")));
    targets.push(SearchTarget::new("responses", shown.into_bytes()));
    targets.push(SearchTarget::new("metrics", metrics(cluster, 0).await.unwrap().into_bytes()));
    assert!(!search(&files(outside.path()), &secrets).is_empty(), "the search missed the material");
    let matches = search(&targets, &secrets);
    assert!(matches.is_empty(), "{matches:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_contain_no_secrets() {
    let cluster = DevCluster::bootstrap(&ClusterOptions::default()).await;
    let client = cluster.client();
    let create = CreateKey { name: "k".into(), ..CreateKey::default() };
    let created = [client.create_key(&create).await.expect("created")];
    let plaintext = b"a plaintext that no metric may show".to_vec();
    use_key(&client, "k", &plaintext).await;
    let request = DataKeyRequest { bits: 256, ..DataKeyRequest::default() };
    let data_key = client.data_key("k", &request).await.expect("a data key");
    let data_key = data_key.plaintext.expect("the plaintext was requested").expose(<[u8]>::to_vec);
    // A label must hold the route, and not the path that the caller sent.
    let mistyped = "a-secret-typed-as-a-key-name";
    client.key(mistyped).await.expect_err("no key has this name");

    let pin = fs::read(cluster.nodes[0].config.with_file_name("pin")).expect("dev writes it");
    let mut secrets = extract_keys(&cluster, &created).await;
    assert_eq!(secrets.len(), 1, "the key was learned");
    secrets.extend([
        ("plaintext".to_owned(), plaintext),
        ("data key".to_owned(), data_key),
        ("path".to_owned(), mistyped.as_bytes().to_vec()),
        ("token".to_owned(), cluster.token.clone().into_bytes()),
        ("PIN".to_owned(), pin.trim_ascii().to_vec()),
    ]);
    let page = metrics(&cluster, 0).await.expect("the node responds");
    let mut samples = page.lines().filter(|line| line.starts_with("strongroom_"));
    assert!(samples.any(|line| line.contains("encrypt")), "no request was counted: {page}");
    let find = |text: String| search(&[SearchTarget::new("metrics", text.into_bytes())], &secrets);
    // Positive control: the search must find a token in a label.
    let planted = format!("{page}planted{{token=\"{}\"}} 1\n", cluster.token);
    assert!(!find(planted).is_empty(), "the search missed a planted secret");
    let matches = find(page);
    assert!(matches.is_empty(), "{matches:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_key_is_written_down_or_sent() {
    search_for_keys(Hsm::Embedded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_key_is_written_down_or_sent_on_softhsm() {
    search_for_keys(Hsm::SoftHsm).await;
}

async fn search_for_keys(hsm: Hsm) {
    let options =
        ClusterOptions { hsm, network: PeerNetwork::Recorded, ..ClusterOptions::three_nodes() };
    let mut cluster = DevCluster::bootstrap(&options).await;
    let (api, client, addresses) = recorded_api(&cluster).await;
    let plaintext = b"what a caller says".to_vec();
    let mut created = Vec::new();
    for algorithm in [Algorithm::Aes256Gcm, Algorithm::Aes128Gcm, Algorithm::ChaCha20Poly1305] {
        for number in 0..3 {
            let name = format!("{algorithm}-{number}");
            let create = CreateKey { name, algorithm: Some(algorithm), ..CreateKey::default() };
            created.push(client.create_key(&create).await.expect("created"));
        }
    }
    // Run the code that could leak key material: use the keys with each node as leader, make a
    // follower catch up, and take snapshots.
    for node in 0..3 {
        cluster.make_leader(node).await;
        for key in &created {
            use_key(&client.pinned(node), &key.name, &plaintext).await;
        }
        client.rotate_key(&created[node].name).await.expect("rotated");
    }
    cluster.kill(0);
    client.rotate_key(&created[8].name).await.expect("rotated");
    cluster.restart(0).await;
    client.snapshot().await.expect("a snapshot");
    cluster.await_caught_up().await;

    let keys = extract_keys(&cluster, &created).await;
    assert_eq!(keys.len(), created.len() + 4, "every version of every key was learned");
    let targets = || {
        let proxies = [cluster.proxy.as_ref().expect("the proxy is enabled"), &api];
        let recordings = proxies.into_iter().flat_map(PeerProxy::recordings);
        let mut targets = files(cluster.folder());
        targets.extend(recordings.map(|bytes| SearchTarget::new("a connection", bytes)));
        targets
    };
    let searched = targets();
    let matches = search(&searched, &keys);
    figure("keys learned from their blobs", keys.len());
    figure("files and connections searched", searched.len());
    figure("bytes searched", bytes(&searched));
    figure("keys found", matches.len());
    assert!(matches.is_empty(), "{matches:?}");

    // Positive control: deliberately leak a key in each encoding and into the recorded API and peer
    // traffic, and check that the search for leaks finds it.
    let (_, key) = &keys[0];
    for (encoding, text) in encodings(key).iter().enumerate() {
        fs::write(cluster.folder().join(format!("planted-{encoding}")), text).expect("written");
    }
    for address in [&cluster.nodes[1].peer_address, &addresses[1]] {
        let mut stream = tokio::net::TcpStream::connect(address).await.expect("the proxy listens");
        stream.write_all(key).await.expect("sent");
    }
    let planted = encodings(key).len() + 2;
    let deadline = Instant::now() + Duration::from_secs(10);
    while search(&targets(), &keys).len() < planted {
        assert!(Instant::now() < deadline, "the search missed a planted key");
        sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) async fn use_key(client: &Client, name: &str, plaintext: &[u8]) {
    let item = Encrypt {
        plaintext: plaintext.to_vec().into(),
        aad: Bytes64::default(),
        ..Encrypt::default()
    };
    let sealed = client.encrypt(name, &item).await.expect("encrypted");
    let item =
        Decrypt { ciphertext: sealed.ciphertext, aad: Bytes64::default(), ..Decrypt::default() };
    client.decrypt(name, &item).await.expect("decrypted");
}

/// Puts a recording proxy in front of each node's API, and returns it with a client and its
/// addresses.
async fn recorded_api(cluster: &DevCluster) -> (PeerProxy, Client, Vec<String>) {
    let route = |node: &chaos_tests::dev_cluster::Node| Route {
        advertised: chaos_tests::dev_cluster::reserve_address(),
        listening: node.address.parse().expect("an address"),
    };
    let routes: Vec<_> = cluster.nodes.iter().map(route).collect();
    let api = PeerProxy::start_recording(&routes).await.expect("the ports are free");
    let addresses: Vec<_> = routes.iter().map(|route| route.advertised.to_string()).collect();
    let client = Client::builder(addresses.clone())
        .ca_file(&cluster.ca)
        .expect("the CA file is readable")
        .token(cluster.token.clone())
        .build()
        .expect("the addresses are valid");
    (api, client, addresses)
}

/// A wrapped key found on disk, paired with the AAD of a key version that it might belong to.
#[derive(Deserialize, Serialize)]
struct UnwrapCandidate {
    what: String,
    kek: [u8; 16],
    aad: Vec<u8>,
    /// The 12-byte IV, the ciphertext and the 16-byte GCM tag.
    sealed: Vec<u8>,
}

/// Returns the raw key material of every version of the given keys. It finds the wrapped keys in
/// the first node's files and unwraps them with that node's HSM token.
pub(crate) async fn extract_keys(
    cluster: &DevCluster,
    keys: &[wire::Key],
) -> Vec<(String, Vec<u8>)> {
    let candidates = unwrap_candidates(cluster, &cluster.status().await.lineage_id, keys);
    // Work on a copy of the HSM token, because the node is still using the original.
    let folder = tempfile::tempdir().expect("a temporary folder");
    match &cluster.nodes[0].hsm {
        Some(hsm) => unwrap_with_pkcs11(hsm.clone(), folder.path(), &candidates),
        None => unwrap_with_embedded(&cluster.nodes[0].config, folder.path(), candidates).await,
    }
}

fn unwrap_candidates(
    cluster: &DevCluster,
    lineage: &str,
    keys: &[wire::Key],
) -> Vec<UnwrapCandidate> {
    let id = |text: &str| {
        let bytes = hex::decode(text).expect("hexadecimal digits");
        <[u8; 16]>::try_from(bytes).expect("sixteen bytes")
    };
    let mut blobs = BTreeSet::new();
    for SearchTarget { bytes, .. } in files(&cluster.nodes[0].data_dir) {
        for start in memmem::find_iter(&bytes, b"KW") {
            let Some(&[high, low]) = bytes.get(start + 37..start + 39) else { continue };
            let end = start + 39 + usize::from(u16::from_be_bytes([high, low]));
            let blob = bytes.get(start..end).unwrap_or_default();
            if wrapped::kek_of(blob).is_ok() {
                blobs.insert(blob.to_vec());
            }
        }
    }
    let mut candidates = Vec::new();
    for key in keys {
        let (algorithm, length) = if key.algorithm == Algorithm::Aes256Gcm {
            (1, 32)
        } else if key.algorithm == Algorithm::Aes128Gcm {
            (2, 16)
        } else {
            (3, 32)
        };
        for version in 1..=3 {
            let lineage = id(lineage);
            let id = id(&key.id);
            let location =
                WrapContext { lineage, key: id, version, purpose: 1, algorithm, length, flags: 0 };
            for blob in &blobs {
                let Ok(wrapped::ParsedBlob { suite, kek, sealed }) =
                    wrapped::parse(blob, &location)
                else {
                    continue;
                };
                let description = format!("{} version {version}", key.name);
                let aad = wrapped::aad(suite, kek, &location);
                let sealed = sealed.to_bytes();
                candidates.push(UnwrapCandidate { what: description, kek: kek.id, aad, sealed });
            }
        }
    }
    candidates
}

async fn unwrap_with_embedded(
    config: &Path,
    folder: &Path,
    candidates: Vec<UnwrapCandidate>,
) -> Vec<(String, Vec<u8>)> {
    let path = folder.join("token");
    fs::copy(config.with_file_name("token"), &path).expect("copied");
    let pin = fs::read_to_string(config.with_file_name("pin")).expect("a PIN").trim().into();
    let slot = Slot::open(TokenConfig::Embedded { path, pin }, PoolOptions::default());
    let slot = slot.expect("the token opens");
    let mut keys = BTreeMap::new();
    for UnwrapCandidate { what: description, kek, aad, sealed } in candidates {
        let (iv, ciphertext) = sealed.split_at(12);
        let sealed = GcmCiphertext { iv: iv.to_vec(), ciphertext: ciphertext.to_vec() };
        if let Ok(key) = slot.unwrap(KekId(kek), sealed, aad).await {
            keys.insert(description, key.expose(<[u8]>::to_vec));
        }
    }
    slot.close().await;
    keys.into_iter().collect()
}

fn unwrap_with_pkcs11(
    mut hsm: SoftHsm,
    folder: &Path,
    candidates: &[UnwrapCandidate],
) -> Vec<(String, Vec<u8>)> {
    let tokens = folder.join("tokens");
    copy(&hsm.tokens_dir, &tokens);
    hsm.softhsm2_conf = folder.join("softhsm2.conf");
    fs::write(&hsm.softhsm2_conf, format!("directories.tokendir = {}\n", tokens.display()))
        .expect("written");
    let file = folder.join("guesses");
    fs::write(&file, serde_json::to_vec(candidates).expect("JSON")).expect("written");
    let output =
        run_with_token(&hsm, &test_path(module_path!(), "open_the_blobs"), &[("GUESSES", &file)]);
    output
        .lines()
        .filter_map(|line| line.split_once("KEY ")?.1.split_once(" = "))
        .map(|(description, key)| {
            (description.to_owned(), hex::decode(key).expect("hexadecimal digits"))
        })
        .collect()
}

#[test]
#[ignore = "started by the test above as a child process"]
fn open_the_blobs() {
    let candidates = fs::read(std::env::var("GUESSES").expect("it is set")).expect("a file");
    let candidates: Vec<UnwrapCandidate> = serde_json::from_slice(&candidates).expect("JSON");
    let (_library, session) = log_in();
    let secret = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::KeyType(KeyType::AES)];
    let keks = session.find_objects(&secret).expect("a search");
    let mut decrypted = BTreeSet::new();
    for UnwrapCandidate { what: description, aad, sealed, .. } in candidates {
        let (iv, ciphertext) = sealed.split_at(12);
        for kek in &keks {
            let mut iv = iv.to_vec();
            let parameters = GcmParams::new(&mut iv, &aad, 128.into()).expect("parameters");
            if let Ok(key) = session.decrypt(&Mechanism::AesGcm(parameters), *kek, ciphertext)
                && decrypted.insert(description.clone())
            {
                println!("KEY {description} = {}", hex::encode(key));
            }
        }
    }
}

/// The contents of a file or recorded connection, to be searched for secrets.
struct SearchTarget {
    description: String,
    bytes: Vec<u8>,
}

impl SearchTarget {
    fn new(description: impl Into<String>, mut bytes: Vec<u8>) -> Self {
        // Skip the trailing zeros of preallocated log files.
        trim_zeros(&mut bytes);
        Self { description: description.into(), bytes }
    }

    fn is_file(&self, name: &str) -> bool {
        Path::new(&self.description).file_name().is_some_and(|file| file == name)
    }
}

fn bytes(targets: &[SearchTarget]) -> usize {
    targets.iter().map(|location| location.bytes.len()).sum()
}

/// Returns a description of each secret found and where it was found.
fn search(targets: &[SearchTarget], secrets: &[(String, Vec<u8>)]) -> Vec<String> {
    for (description, secret) in secrets {
        assert!(secret.len() >= 12, "{description} is too short to be looked for");
    }
    let scanner = Scanner::new(secrets);
    let mut matches = Vec::new();
    for SearchTarget { description, bytes } in targets {
        matches.extend(scanner.find(bytes).map(|secret| format!("{secret} in {description}")));
    }
    matches
}

fn files(folder: &Path) -> Vec<SearchTarget> {
    // A running node may have deleted a file since it was listed.
    let read = |path: &PathBuf| {
        SearchTarget::new(path.display().to_string(), fs::read(path).unwrap_or_default())
    };
    regular_files(folder).expect("the folder is readable").iter().map(read).collect()
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the directory is created");
    for entry in fs::read_dir(from).expect("a folder").flatten() {
        let target: PathBuf = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("copied");
        }
    }
}
