//! Tests a rolling upgrade from the newest release under load, and a rollback while one node still
//! runs that release.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use chaos_tests::aws::{Credentials, xks_request};
use chaos_tests::dev_cluster::released::{Release, ReleaseOptions};
use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::history::{Action, Outcome};
use chaos_tests::kmip::{self, requests};
use chaos_tests::random::Random;
use chaos_tests::workload::{Caller, Load, LoadSize, Value};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use ttlv::tag;
use wire::{CreateToken, TokenRole};

use crate::e2e::operations::released::certificates::assert_revoked;
use crate::e2e::operations::released::protocols::{
    aws_caller, kmip_connection, send_aws, send_xks, vault_caller,
};
use crate::e2e::operations::released::{await_newest_format, await_same_state};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{TestCaller, text};
use crate::e2e::support::keys::HELLO;
use crate::e2e::support::{check_history, clients, count_lost_of, figure, size, until_status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_the_newest_release_is_upgraded_and_back() {
    let release = Release::NEWEST;
    let released = release.program();
    let seed = Random::seed();
    let rounds = size("CHAOS_ROUNDS", 1);
    let mut cluster = DevCluster::start_release(&ReleaseOptions::new(&released)).await;
    let format = cluster.status().await.format;
    let mut tokens = Vec::new();
    for role in [TokenRole::Operator, TokenRole::User] {
        let new = CreateToken { name: "old".into(), roles: vec![role], ..CreateToken::default() };
        tokens.push(cluster.client().create_token(&new).await.expect("a token").token);
    }
    let load = Load::values(&cluster, 0, LoadSize { keys: 0, values: 0 }, seed);
    let work = RetryingLoad::start(&cluster, &load, clients(16));

    let old = Program { path: released, version: release.version() };
    let new = Program { path: binary(), version: env!("CARGO_PKG_VERSION") };
    let started = Instant::now();
    let mut restarts = 0;
    for _ in 0..rounds {
        for (node, program) in [(0, &new), (1, &new), (1, &old), (0, &old)] {
            restart_with(&mut cluster, node, program, &work).await;
            restarts += 1;
            // The full load saturates the nodes, so these checks would take minutes.
            work.is_throttled.send_replace(true);
            namespaces_work_through_every_node(&cluster, restarts).await;
            protocols_work_through_every_node(&cluster, restarts).await;
            xks_and_cas_work_under_every_leader(&cluster, restarts).await;
            work.is_throttled.send_replace(false);
            await_same_state(&cluster).await;
            let now = cluster.status().await.format;
            assert_eq!(now, format, "the state format must not change while old nodes remain");
        }
    }
    for node in 0..cluster.nodes.len() {
        restart_with(&mut cluster, node, &new, &work).await;
        restarts += 1;
    }
    await_newest_format(&cluster).await;
    let elapsed = started.elapsed();
    let report = work.stop().await;
    let root = TestCaller::root(&cluster);
    root.with_token(&tokens[0]).call("GET /v1/cluster").await.ok();
    let user = root.with_token(&tokens[1]);
    user.encrypt("default", &report.keys[0]).await.ok();
    user.call("GET /v1/cluster/policies").await.assert_code("forbidden");
    run_cli(&cluster, "audit export --tiles log", 0);
    run_cli(&cluster, "audit verify log --whole", 0);
    cluster.await_caught_up().await;
    await_same_state(&cluster).await;

    let lost = count_lost_of(&cluster, &load, report.keys.clone(), report.values.clone()).await;
    figure("nodes exchanged under load, forward and back", restarts);
    figure("time", format!("{} s", elapsed.as_secs()));
    figure("requests", report.requests);
    figure("requests that were repeated", report.retries);
    figure("requests that failed when they were repeated once", report.failed.len());
    figure("keys acknowledged", report.keys.len());
    figure("values acknowledged", report.values.len());
    figure("acknowledged and lost", lost);
    let newest = cluster.status().await.format;
    figure("format of the state, before and after", format!("{format}, {newest}"));
    check_history("upgrade", seed, &load.recorder.history());
    assert_eq!(lost, 0, "acknowledged data must survive an upgrade");
    assert!(
        report.failed.is_empty(),
        "failed twice: {:?}",
        &report.failed[..report.failed.len().min(5)]
    );
    assert!(report.requests > 0 && !report.keys.is_empty() && !report.values.is_empty());
}

/// A `strongroom` binary, and the version that its nodes must report.
struct Program {
    path: PathBuf,
    version: &'static str,
}

/// Gracefully restarts a node with another binary, then waits until the cluster can again tolerate
/// a failure, as the manual prescribes.
async fn restart_with(
    cluster: &mut DevCluster,
    node: usize,
    program: &Program,
    work: &RetryingLoad,
) {
    cluster.terminate(node);
    cluster.await_exit(node).await;
    work.restarting.store(node, Ordering::Relaxed);
    cluster.set_program(&program.path);
    cluster.restart(node).await;
    work.restarting.store(usize::MAX, Ordering::Relaxed);
    let limit = Duration::from_mins(1);
    until_status(cluster, "one failure is tolerated", limit, |status| status.survives.nodes == 1)
        .await;
    let health = cluster.direct(node).health().await.expect("the node responds");
    assert_eq!(health.version, program.version, "the node runs the wrong binary");
}

/// Checks that namespaces and keys work midway through an upgrade. Each node leads in turn,
/// so that old nodes forward requests to an upgraded leader and the other way round.
async fn namespaces_work_through_every_node(cluster: &DevCluster, step: usize) {
    for leader in 0..cluster.nodes.len() {
        cluster.make_leader(leader).await;
        for node in 0..cluster.nodes.len() {
            let root = TestCaller::root(cluster).at(node);
            let tenant = format!("t{step}-{leader}-{node}");
            // Create a namespace. The helper also creates a key named `k` in it.
            root.namespace(&tenant).await;
            root.encrypt(&tenant, "k").await.ok();
            root.encrypt(&tenant, "missing").await.assert_code("not_found");
            root.send("POST /v1/namespaces", json!({"name": tenant}))
                .await
                .assert_code("already_exists");
            root.call("GET /v1/audit/entries/0").await.ok();
        }
    }
}

/// Checks that Vault's API, AWS's API and KMIP work midway through an upgrade, with each node as the
/// leader. What one node creates or encrypts is read through the next.
///
/// Under `serve_on = leader` a follower forwards operations, and under `any` it sends audit records.
async fn protocols_work_through_every_node(cluster: &DevCluster, step: usize) {
    let nodes = cluster.nodes.len();
    for leader in 0..nodes {
        cluster.make_leader(leader).await;
        for serve_on in ["any", "leader"] {
            let settings = json!({"serve_on": serve_on});
            TestCaller::root(cluster).send("PATCH /v1/cluster/settings", settings).await.ok();
            for writer in 0..nodes {
                let reader = (writer + 1) % nodes;
                let key = format!("v{step}-{leader}-{serve_on}-{writer}");
                vault_round_trip(cluster, writer, reader, &key).await;
                aws_round_trip(cluster, writer, reader).await;
                kmip_round_trip(cluster, writer, reader).await;
            }
        }
    }
}

async fn vault_round_trip(cluster: &DevCluster, writer: usize, reader: usize, key: &str) {
    let writer = vault_caller(cluster, writer);
    writer.send(&format!("PUT /v1/transit/keys/{key}"), json!({"derived": true})).await.ok();
    let body = json!({"plaintext": HELLO, "context": HELLO});
    let encrypted = writer.send(&format!("PUT /v1/transit/encrypt/{key}"), body).await.ok();
    let body = json!({"ciphertext": encrypted["data"]["ciphertext"], "context": HELLO});
    let call = format!("PUT /v1/transit/decrypt/{key}");
    let decrypted = vault_caller(cluster, reader).send(&call, body).await.ok();
    assert_eq!(decrypted["data"]["plaintext"], HELLO);
}

async fn aws_round_trip(cluster: &DevCluster, writer: usize, reader: usize) {
    let writer = aws_caller(cluster, writer);
    let created = send_aws(&writer, "CreateKey", &json!({})).await;
    let body = json!({"KeyId": created["KeyMetadata"]["KeyId"], "Plaintext": HELLO});
    let encrypted = send_aws(&writer, "Encrypt", &body).await;
    let body = json!({"CiphertextBlob": encrypted["CiphertextBlob"]});
    let decrypted = send_aws(&aws_caller(cluster, reader), "Decrypt", &body).await;
    assert_eq!(decrypted["Plaintext"], HELLO, "{created}, {encrypted}, {decrypted}");
}

async fn kmip_round_trip(cluster: &DevCluster, writer: usize, reader: usize) {
    let call = async |node, operation| {
        let response = kmip_connection(cluster, node).await.call(operation).await;
        response.expect("the node responds").expect("the operation succeeds")
    };
    let material = [7; 32];
    let registered = call(writer, requests::register_aes_256(&material, [])).await;
    let object = call(reader, requests::get(kmip::text(&registered, tag::UNIQUE_IDENTIFIER))).await;
    assert_eq!(kmip::bytes(&object, tag::KEY_MATERIAL), Some(&material[..]));
}

/// Checks that XKS and CAs work midway through an upgrade, with each node as the
/// leader. What one follower creates is used through the other.
async fn xks_and_cas_work_under_every_leader(cluster: &DevCluster, step: usize) {
    let nodes = cluster.nodes.len();
    for leader in 0..nodes {
        cluster.make_leader(leader).await;
        let writer = (leader + 1) % nodes;
        let reader = (leader + 2) % nodes;
        let name = format!("x{step}-{leader}");
        xks_round_trip(cluster, writer, reader, &name).await;
        issue_and_revoke(cluster, writer, reader, &name).await;
    }
}

async fn xks_round_trip(cluster: &DevCluster, writer: usize, reader: usize, key: &str) {
    let root = TestCaller::root(cluster).at(writer);
    root.key("default", json!({"name": key, "algorithm": "aes-256-raw"})).await;
    let credentials = Credentials::create_for_xks(&root.client, None).await.expect("an access key");
    let request = xks_request(key, "encrypt", json!({"plaintext": HELLO}));
    let encrypted = send_xks(&aws_caller(cluster, writer), &credentials, request).await;
    let request = xks_request(key, "decrypt", encrypted);
    let decrypted = send_xks(&aws_caller(cluster, reader), &credentials, request).await;
    assert_eq!(decrypted["plaintext"], HELLO);
}

async fn issue_and_revoke(cluster: &DevCluster, writer: usize, reader: usize, ca: &str) {
    let root = TestCaller::root(cluster).at(writer);
    root.send("POST /v1/cas", json!({"name": ca, "subject": format!("CN={ca}")})).await.ok();
    let profile = json!({
        "requesters": [root.principal], "dns_names": ["*.example"], "usages": ["server"],
        "max_ttl": "1h",
    });
    root.send(&format!("PUT /v1/cas/{ca}/profiles/web"), profile).await.ok();
    let vault = vault_caller(cluster, reader);
    let body = json!({"common_name": "www.example"});
    let issued = vault.send(&format!("PUT /v1/{ca}/issue/web"), body).await.ok();
    let serial = text(&issued["data"]["serial_number"]);
    vault.send(&format!("PUT /v1/{ca}/revoke"), json!({"serial_number": serial})).await.ok();
    let path = format!("/v1/cas/{ca}/versions/1/crl");
    assert_revoked(&root.at(reader), &path, &serial.replace(':', "")).await;
}

/// Background clients that retry a failed request once, on another node.
struct RetryingLoad {
    callers: JoinSet<LoadReport>,
    stop: Arc<AtomicBool>,
    /// The node that is restarting. Retries avoid it, as a load balancer would.
    restarting: Arc<AtomicUsize>,
    /// While this is set, each client waits [`THROTTLED_INTERVAL`] between its requests.
    is_throttled: watch::Sender<bool>,
}

const THROTTLED_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
struct LoadReport {
    requests: usize,
    retries: usize,
    /// Requests that also failed when retried, with the outcomes of both attempts.
    failed: Vec<(String, [Outcome; 2])>,
    keys: Vec<String>,
    values: Vec<Value>,
}

enum LoadRequest {
    Create(String),
    Act(String, Action),
    Encrypt(String),
    Decrypt(Value),
}

impl RetryingLoad {
    fn start(cluster: &DevCluster, load: &Load, clients: u32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let restarting = Arc::new(AtomicUsize::new(usize::MAX));
        let is_throttled = watch::Sender::new(false);
        let mut callers = JoinSet::new();
        for number in 0..clients {
            let caller = load.caller(cluster, number);
            let stop = Arc::clone(&stop);
            let restarting = Arc::clone(&restarting);
            let nodes = cluster.nodes.len();
            let mut is_throttled = is_throttled.subscribe();
            callers.spawn(async move {
                let mut client =
                    LoadClient { caller, restarting, nodes, report: LoadReport::default() };
                while !stop.load(Ordering::Relaxed) {
                    let request = client.next(number);
                    client.send_with_retry(request).await;
                    let resumed = is_throttled.wait_for(|is_throttled| !is_throttled);
                    drop(tokio::time::timeout(THROTTLED_INTERVAL, resumed).await);
                }
                client.report
            });
        }
        Self { callers, stop, restarting, is_throttled }
    }

    async fn stop(self) -> LoadReport {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = LoadReport::default();
        for LoadReport { requests, retries, failed, keys, values } in self.callers.join_all().await
        {
            all.requests += requests;
            all.retries += retries;
            all.failed.extend(failed);
            all.keys.extend(keys);
            all.values.extend(values);
        }
        all
    }
}

struct LoadClient {
    caller: Caller,
    restarting: Arc<AtomicUsize>,
    nodes: usize,
    report: LoadReport,
}

impl LoadClient {
    /// Picks the next request: 10% create a key, 10% rotate one, and the rest describe, encrypt or
    /// decrypt.
    fn next(&mut self, number: u32) -> LoadRequest {
        let (random, LoadReport { keys, values, .. }) = (&mut self.caller.random, &self.report);
        let roll = random.within(0..100);
        if keys.is_empty() || roll < 10 {
            return LoadRequest::Create(format!("u{number}-{}", self.report.requests));
        }
        let key = keys[random.index(keys.len())].clone();
        match roll {
            10..20 => LoadRequest::Act(key, Action::Rotate),
            20..30 => LoadRequest::Act(key, Action::Describe),
            30..50 => LoadRequest::Encrypt(key),
            _ if values.is_empty() => LoadRequest::Encrypt(key),
            _ => LoadRequest::Decrypt(values[random.index(values.len())].clone()),
        }
    }

    async fn send_with_retry(&mut self, request: LoadRequest) {
        self.report.requests += 1;
        let node = self.caller.any_node();
        let first = self.attempt(node, &request).await;
        if let Outcome::Ok(_) = first {
            return;
        }
        self.report.retries += 1;
        let restarting = self.restarting.load(Ordering::Relaxed);
        let mut others = (1..self.nodes).map(|next| (node + next) % self.nodes);
        let other = others.find(|other| *other != restarting).expect("another node is running");
        let second = self.attempt(other, &request).await;
        // `already_exists` on a retry means that the first attempt succeeded but its response was
        // lost.
        let created = matches!(&second, Outcome::Refused(code) if code == "already_exists");
        match request {
            LoadRequest::Create(key) if created && first == Outcome::Unknown => {
                self.report.keys.push(key);
            }
            _ if matches!(second, Outcome::Ok(_)) => {}
            LoadRequest::Create(key) => self.failed(format!("create {key}"), first, second),
            LoadRequest::Act(key, action) => {
                self.failed(format!("{action:?} {key}"), first, second);
            }
            LoadRequest::Encrypt(key) => self.failed(format!("encrypt with {key}"), first, second),
            LoadRequest::Decrypt(value) => {
                self.failed(format!("decrypt with {}", value.key), first, second);
            }
        }
    }

    fn failed(&mut self, description: String, first: Outcome, second: Outcome) {
        self.report.failed.push((description, [first, second]));
    }

    async fn attempt(&mut self, node: usize, request: &LoadRequest) -> Outcome {
        match request {
            LoadRequest::Create(key) => {
                let outcome = self.caller.create(node, key).await;
                if let Outcome::Ok(_) = outcome {
                    self.report.keys.push(key.clone());
                }
                outcome
            }
            LoadRequest::Act(key, action) => self.caller.act(node, key, *action).await,
            LoadRequest::Encrypt(key) => {
                let (outcome, value) = self.caller.encrypt(node, key, 64).await;
                self.report.values.extend(value);
                outcome
            }
            LoadRequest::Decrypt(value) => self.caller.decrypt(node, value).await,
        }
    }
}
