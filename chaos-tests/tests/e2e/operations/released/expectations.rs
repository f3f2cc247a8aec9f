//! Checks that a cluster started from an earlier release's saved data still has the keys, settings
//! and API tokens that were recorded when the data was saved.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::dev_cluster::released::Release;
use client::{Client, Error, Request};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::task::JoinSet;
use wire::{Code, Decrypt, ListKeys, Time};

use super::certificates::CaProbe;
use super::protocols::ProtocolProbes;
use crate::e2e::support::callers::{TestCaller, TestResponse};
use crate::e2e::support::figure;

const IDEMPOTENCY_KEY: &str = "released-1";

/// What a cluster started from an earlier release's saved data must contain, as recorded from that
/// release's API responses. Response fields added by later releases are ignored.
#[derive(Debug, Deserialize)]
pub(super) struct Expectations {
    /// The time to which tests set the clock when they restart the saved cluster: just after it was
    /// stopped.
    pub(super) at: Time,
    /// Ciphertexts made by the earlier release, each as `[key name, ciphertext, AAD, plaintext]`.
    /// The last three are in base64, except that a long plaintext is stored as `sha256:<hash>`.
    pub(super) values: Vec<[String; 4]>,
    /// Ciphertexts whose keys were created while one node was down. That node can decrypt them only
    /// after it has caught up on the Raft log.
    #[serde(default)]
    pub(super) late: Vec<[String; 4]>,
    /// Keys whose state makes every cryptographic operation fail.
    pub(super) wrong_state: Vec<String>,
    pub(super) disabled_versions: Vec<(String, u32)>,
    pub(super) tokens: Tokens,
    pub(super) revoked: String,
    /// A join token that still needs an operator's approval.
    pub(super) join_token: String,
    /// A join token that operators approved in advance.
    pub(super) granted: Option<String>,
    pub(super) keys: Vec<Value>,
    pub(super) settings: Value,
    pub(super) cluster: Value,
    /// The node that was leader when the cluster's data was saved. Its followers were paused, so
    /// only its Raft log has the entries that create the keys listed in `uncommitted`.
    #[serde(default)]
    pub(super) leader: usize,
    #[serde(default)]
    pub(super) uncommitted: Vec<String>,
    /// API requests to replay, with the responses that the earlier release gave. They check
    /// signatures, MACs, access policies and audit records.
    #[serde(default)]
    pub(super) probes: Vec<Probe>,
    /// Keys that the backup of the cluster does not contain.
    #[serde(default)]
    pub(super) created_after_backup: Vec<String>,
    /// The backup of one key, in base64.
    pub(super) key_backup: Option<String>,
    /// The name and the id of a key that was created with [`IDEMPOTENCY_KEY`].
    idempotent: Option<(String, String)>,
    pub(super) ca: Option<CaProbe>,
    /// The arguments of a `who-can` command for a past period, which must list the token `left`.
    #[serde(default)]
    pub(super) past: Vec<String>,
    /// Ciphertexts of the key `chained`, which only the increments in `beside/chain` restore.
    #[serde(default)]
    pub(super) chain: Vec<String>,
    #[serde(flatten)]
    protocols: ProtocolProbes,
}

/// One API token for each role.
#[derive(Debug, Deserialize)]
pub(super) struct Tokens {
    pub(super) officer: String,
    pub(super) user: String,
    pub(super) auditor: String,
    pub(super) operator: String,
}

/// An API request and its expected response. It is stored as a JSON array of these fields, in
/// order.
#[derive(Debug, Deserialize)]
pub(super) struct Probe {
    method: String,
    pub(super) path: String,
    body: Value,
    /// The API token to send, or `None` for the cluster's initial admin token.
    token: Option<String>,
    status: u16,
    response: Value,
}

impl Probe {
    pub(super) async fn assert_holds(&self, caller: &TestCaller) {
        let TestResponse { call, response, body } =
            caller.send(&format!("{} {}", self.method, self.path), self.body.clone()).await;
        assert_eq!(response.status, self.status, "{call}: {body}");
        assert!(contains(&body, &self.response), "{call}: {body} lacks {}", self.response);
    }
}

pub(super) fn stored(release: Release, name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/stored");
    folder.join(release.commit()).join(name)
}

impl Expectations {
    pub(super) fn read(release: Release, name: &str) -> Self {
        let text = fs::read_to_string(stored(release, name)).expect("it is part of the checkout");
        serde_json::from_str(&text).expect("the expectations file is valid")
    }
}

/// Asserts that the running cluster has the expected keys, settings, ciphertexts and token
/// permissions.
pub(super) async fn assert_expectations(cluster: &DevCluster, expectations: &Expectations) {
    let live = |path: &str| {
        let client = cluster.client();
        let path = path.to_owned();
        async move { client.call::<Value>(Request::get(path)).await.expect("the node responds").value }
    };
    let assert_same = |description: &str, expectations: &Value, live: &Value| {
        for (field, value) in expectations.as_object().expect("an object") {
            assert_eq!(&live[field], value, "{field} of {description}");
        }
    };
    for key in &expectations.keys {
        let name = key["name"].as_str().expect("the key has a name");
        let mut key = key.clone();
        let now = live(&format!("/v1/keys/{name}")).await;
        // Upgrading the replicated state to format version 4 rotates each AES-128 key once, so such
        // a key may have one more key version than the earlier release recorded.
        let next = key["primary_version"].as_u64().map(|primary| primary + 1);
        let is_before_format_4 = expectations.cluster["format"].as_u64() < Some(4);
        if is_before_format_4
            && now["algorithm"] == "aes-128-gcm"
            && now["primary_version"].as_u64() == next
        {
            assert!(live("/v1/cluster").await["format"].as_u64() >= Some(4), "{name} was rotated");
            let moved = ["primary_version", "updated_at", "revision"];
            key.as_object_mut().expect("an object").retain(|field, _| !moved.contains(&&**field));
        }
        assert_same(name, &key, &now);
    }
    assert_same("the settings", &expectations.settings, &live("/v1/cluster/settings").await);
    let mut before = expectations.cluster.clone();
    let format = before["format"].take().as_u64().expect("a number");
    let status = live("/v1/cluster").await;
    before.as_object_mut().expect("an object").remove("format");
    assert_same("the cluster", &before, &status);
    assert!(status["format"].as_u64().expect("a number") >= format, "{status}");

    assert_eq!(
        count_verified(cluster, expectations, &expectations.values).await,
        expectations.values.len()
    );
    figure("released values judged", expectations.values.len());
    assert_token_roles(cluster, expectations).await;
}

/// Replays every recorded request through this node and checks the response.
pub(super) async fn assert_probes(cluster: &DevCluster, expectations: &Expectations, node: usize) {
    let root = TestCaller::root(cluster).at(node);
    for probe in &expectations.probes {
        probe.assert_holds(&root.with_token(probe.token.as_ref().unwrap_or(&cluster.token))).await;
    }
    if let Some((name, id)) = &expectations.idempotent {
        let retry = root.with_header(wire::header::IDEMPOTENCY_KEY, IDEMPOTENCY_KEY);
        // A retry must have the same bytes as the first attempt, including the space.
        let body = format!(r#"{{"name": "{name}"}}"#);
        let request = Request::usage("/v1/keys").raw("application/json", body);
        let key = retry.client.call::<Value>(request).await.expect("the retry succeeds").value;
        assert_eq!(key["id"], *id, "a retry must return the key that the first attempt created");
    }
    assert_protocols(cluster, expectations, node).await;
}

/// Checks the keys that the release used through other protocols, and its CA.
pub(super) async fn assert_protocols(
    cluster: &DevCluster,
    expectations: &Expectations,
    node: usize,
) {
    expectations.protocols.assert_hold(cluster, node).await;
    if let Some(ca) = &expectations.ca {
        ca.assert_holds(&TestCaller::root(cluster).at(node)).await;
    }
}

/// Whether `actual` equals `expected`, apart from additional fields and list items at any depth.
fn contains(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => expected
            .iter()
            .all(|(name, expected)| actual.get(name).is_some_and(|it| contains(it, expected))),
        (Value::Array(actual), Value::Array(expected)) => {
            actual.is_empty() == expected.is_empty()
                && expected.iter().all(|expected| actual.iter().any(|it| contains(it, expected)))
        }
        _ => actual == expected,
    }
}

/// Asserts that each token has the permissions of its role and no others.
async fn assert_token_roles(cluster: &DevCluster, expectations: &Expectations) {
    let Tokens { officer, user, auditor, operator } = &expectations.tokens;
    let encrypt = format!("/v1/keys/{}/encrypt", expectations.values[0][0]);
    let tries = [
        (officer, "/v1/keys", r#"{"name":"never-made"}"#),
        (user, &*encrypt, r#"{"plaintext":"aGk="}"#),
        (operator, "/v1/cluster/snapshot", ""),
    ];
    for (token, role) in
        [(officer, "officer"), (user, "user"), (auditor, "auditor"), (operator, "operator")]
    {
        let client = client_with(cluster, token);
        for (allowed, path, body) in &tries {
            let request = Request::usage(*path).query("dry_run", true);
            let request = request.raw("application/json", *body);
            let response = client.send(request).await.expect("the node responds");
            let rejected = response.problem().map(|problem| problem.code);
            let expected = (*allowed != token).then_some(Code::Forbidden);
            assert_eq!(rejected, expected, "{path} by the {role}");
        }
        let listed = client.all_keys(&ListKeys::default()).await;
        assert_eq!(listed.is_ok(), token != operator, "keys are shown to the {role}: {listed:?}");
    }
    let rejected = client_with(cluster, &expectations.revoked).cluster().await;
    let rejected = rejected.expect_err("a revoked token is refused").code();
    assert_eq!(rejected, Some(Code::Unauthenticated));
}

fn client_with(cluster: &DevCluster, token: &str) -> Client {
    let addresses = cluster.nodes.iter().map(|node| node.address.clone());
    let builder = Client::builder(addresses).ca_file(&cluster.ca).expect("the CA file is readable");
    builder.token(token).build().expect("the addresses are valid")
}

/// Decrypts the stored ciphertexts across all nodes, and returns how many gave the expected
/// plaintext or error.
pub(super) async fn count_verified(
    cluster: &DevCluster,
    expectations: &Expectations,
    values: &[[String; 4]],
) -> usize {
    let client = client_with(cluster, &expectations.tokens.user);
    let nodes: Vec<_> = cluster.alive().into_iter().map(|node| client.pinned(node)).collect();
    decrypt_all(&nodes, expectations, values).await
}

pub(super) async fn decrypt_all(
    clients: &[Client],
    expectations: &Expectations,
    values: &[[String; 4]],
) -> usize {
    let decode = |text: &str| STANDARD.decode(text).expect("base64");
    let values: Vec<_> = values
        .iter()
        .map(|[key, ciphertext, aad, plaintext]| {
            let ciphertext = decode(ciphertext);
            let version = version_of(&ciphertext);
            let rejected = expectations.wrong_state.contains(key)
                || expectations.disabled_versions.contains(&(key.clone(), version));
            (key.clone(), ciphertext, decode(aad), (!rejected).then(|| plaintext.clone()))
        })
        .collect();
    let values = Arc::new(values);
    let next = Arc::new(AtomicUsize::new(0));
    let mut callers = JoinSet::new();
    for caller in 0..8 {
        let client = clients[caller % clients.len()].clone();
        let values = Arc::clone(&values);
        let next = Arc::clone(&next);
        callers.spawn(async move {
            let mut good = 0;
            while let Some(value) = values.get(next.fetch_add(1, Ordering::Relaxed)) {
                let (key, ciphertext, aad, expected) = value;
                let item = Decrypt {
                    ciphertext: ciphertext.clone().into(),
                    aad: aad.clone().into(),
                    ..Decrypt::default()
                };
                let actual = match client.decrypt(key, &item).await {
                    Ok(actual) => Some(actual.plaintext.expose(recorded_forms)),
                    Err(Error::Problem(problem)) if problem.code == Code::WrongState => None,
                    Err(error) => panic!("a value of {key}: {error}"),
                };
                assert_eq!(actual.is_some(), expected.is_some(), "a value of {key}");
                good += usize::from(
                    actual
                        .zip(expected.as_ref())
                        .is_none_or(|(it, was)| it.iter().any(|form| form == was)),
                );
            }
            good
        });
    }
    callers.join_all().await.into_iter().sum()
}

/// Returns a plaintext as base64 and as a SHA-256 hash. The file of expected results stores short
/// plaintexts in the first form and long ones in the second.
pub(super) fn recorded_forms(bytes: &[u8]) -> [String; 2] {
    [STANDARD.encode(bytes), format!("sha256:{}", hex::encode(Sha256::digest(bytes)))]
}

/// Reads the key version from a ciphertext header: format (1 byte), suite (1), key id (16), version
/// (4).
fn version_of(ciphertext: &[u8]) -> u32 {
    u32::from_be_bytes(ciphertext[18..22].try_into().expect("four bytes"))
}
