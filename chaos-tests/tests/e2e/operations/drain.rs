//! Tests graceful shutdown as an orchestrator performs it: `strongroom drain`, then SIGTERM.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, binary};
use chaos_tests::joining_node::{output_text, run};
use chaos_tests::random::Random;
use client::{Client, Request};
use http::{Method, StatusCode};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use wire::{Bytes64, CreateKey, Decrypt, Encrypt};

use crate::e2e::support::{clients, figure, size, until, until_status};

/// A generous timeout for steps that should not block.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_fails_no_request() {
    let rounds = size("CHAOS_ROUNDS", 1);
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let balancer = Balancer::start(&cluster);
    let load = Load::start(&cluster, &balancer, clients(16)).await;
    let mut drained = Duration::ZERO;
    let mut ended = Duration::ZERO;
    let nodes = cluster.nodes.len();
    for node in (0..rounds * nodes).map(|step| step % nodes) {
        let started = Instant::now();
        let output = run(&mut drain(&cluster, node)).await;
        assert!(output.status.success(), "{}", output_text(&output));
        drained = drained.max(started.elapsed());
        let started = Instant::now();
        cluster.terminate(node);
        cluster.await_exit(node).await;
        ended = ended.max(started.elapsed());
        cluster.restart(node).await;
        // Like a Kubernetes rollout, move on to the next node only once the restarted one passes
        // its `/v1/sys/settled` health check.
        await_settled(&cluster, node).await;
        until("callers are sent to it", WAIT_TIMEOUT, || balancer.sends_to(node)).await;
    }
    let LoadReport { requests, retries, failed } = load.stop().await;
    figure("nodes restarted", rounds * nodes);
    figure("requests", requests);
    figure("requests repeated", retries);
    figure("requests failed", failed.len());
    figure("longest wait until a node may end", format!("{} ms", drained.as_millis()));
    figure("longest end of a node", format!("{} ms", ended.as_millis()));
    assert!(requests > 100, "too little load: {requests} requests");
    assert!(failed.is_empty(), "{} requests failed twice, the first: {}", failed.len(), failed[0]);
    assert!(ended < Duration::from_secs(10), "it is killed after ten seconds: {ended:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drains_proceed_one_at_a_time_and_preserve_quorum() {
    let mut cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let leader = cluster.leader().await;
    let down = (leader + 1) % 3;
    let draining = (leader + 2) % 3;
    let name = cluster.nodes[down].name.clone();
    cluster.kill(down);
    cluster.await_exit(down).await;

    // Draining a node whose server is already down succeeds without waiting.
    let started = Instant::now();
    let output = run(&mut drain(&cluster, down)).await;
    assert!(
        output.status.success() && started.elapsed() < WAIT_TIMEOUT,
        "{}",
        output_text(&output)
    );

    // With one node down, both others are needed for quorum, so a drain must wait while the node
    // keeps serving.
    let mut waiting = DrainCommand::start_blocked(&cluster, draining).await;
    assert!(waiting.first_line.contains(&name), "{}", waiting.first_line);
    assert!(waiting.first_line.contains("delete the pod of"), "{}", waiting.first_line);
    until_status(&cluster, "the cluster says whom it waits for", WAIT_TIMEOUT, |status| {
        let node = status.nodes.iter().find(|node| node.id == cluster.nodes[draining].id);
        let leaving = node.and_then(|node| node.leaving.as_ref());
        leaving.is_some_and(|leaving| leaving.waits_for == [cluster.nodes[down].id])
    })
    .await;
    let printed = cluster.run_cli(&["status"]).await;
    assert!(
        output_text(&printed).contains("is about to stop and waits"),
        "{}",
        output_text(&printed)
    );
    assert_eq!(
        get_status(&cluster, draining, "/v1/sys/ready").await,
        StatusCode::SERVICE_UNAVAILABLE
    );
    assert_eq!(get_status(&cluster, leader, "/v1/sys/ready").await, StatusCode::OK);
    cluster.direct(draining).cluster().await.expect("a draining node still serves");
    cluster.restart(down).await;
    assert!(waiting.succeeds().await, "the drain must finish once the other node is back");

    cluster.terminate(draining);
    cluster.await_exit(draining).await;
    cluster.restart(draining).await;
    await_settled(&cluster, draining).await;

    // Of two simultaneous drains, one proceeds and the other waits until the first node is back.
    let first = down;
    let second = draining;
    let mut one = DrainCommand::start(&cluster, first);
    let mut other = DrainCommand::start(&cluster, second);
    let first_went = tokio::select! {
        ended = one.succeeds() => { assert!(ended); true }
        ended = other.succeeds() => { assert!(ended); false }
    };
    let (gone, mut left) = if first_went { (first, other) } else { (second, one) };
    assert!(
        timeout(Duration::from_secs(3), left.succeeds()).await.is_err(),
        "two drains finished at once"
    );
    cluster.terminate(gone);
    cluster.restart(gone).await;
    assert!(left.succeeds().await);

    // A drain normally waits until stopping the node would not break quorum. Draining all nodes at
    // once is taken as a deliberate cluster shutdown, so all three commands must succeed.
    let mut a = DrainCommand::start(&cluster, 0);
    let mut b = DrainCommand::start(&cluster, 1);
    let mut c = DrainCommand::start(&cluster, 2);
    let all = async { tokio::join!(a.succeeds(), b.succeeds(), c.succeeds()) };
    let started = Instant::now();
    assert_eq!(timeout(WAIT_TIMEOUT, all).await, Ok((true, true, true)));
    figure("seconds until all may end", format!("{:.1}", started.elapsed().as_secs_f64()));
}

fn drain(cluster: &DevCluster, node: usize) -> Command {
    let mut command = Command::new(binary());
    // Pass the configuration through the environment, as a container's `preStop` hook does.
    command.arg("drain").env("STRONGROOM_CONFIG", &cluster.nodes[node].config);
    command
}

async fn get_status(cluster: &DevCluster, node: usize, path: &str) -> StatusCode {
    cluster.direct(node).send(Request::get(path)).await.expect("the node responds").status
}

async fn await_settled(cluster: &DevCluster, node: usize) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while get_status(cluster, node, "/v1/sys/settled").await != StatusCode::OK {
        assert!(Instant::now() < deadline, "{} does not settle", cluster.nodes[node].name);
        sleep(Duration::from_millis(50)).await;
    }
}

/// A running `strongroom drain` command.
struct DrainCommand {
    child: Child,
    lines: Lines<BufReader<ChildStderr>>,
    first_line: String,
}

impl DrainCommand {
    fn start(cluster: &DevCluster, node: usize) -> Self {
        let mut command = drain(cluster, node);
        command.stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("the process starts");
        let lines = BufReader::new(child.stderr.take().expect("the stream is piped")).lines();
        Self { child, lines, first_line: String::new() }
    }

    /// Starts `strongroom drain` on a node that is still needed for quorum, and returns once the
    /// command prints which other node it is waiting for.
    async fn start_blocked(cluster: &DevCluster, node: usize) -> Self {
        let mut waiting = Self::start(cluster, node);
        let line = timeout(WAIT_TIMEOUT, waiting.lines.next_line())
            .await
            .expect("the command prints a line");
        waiting.first_line = line.expect("the output is UTF-8").unwrap_or_default();
        assert!(waiting.first_line.starts_with("waiting:"), "{}", waiting.first_line);
        waiting
    }

    /// Waits for the drain command and returns whether it succeeded in time.
    async fn succeeds(&mut self) -> bool {
        timeout(3 * WAIT_TIMEOUT, self.child.wait())
            .await
            .is_ok_and(|ended| ended.expect("the process ran").success())
    }
}

/// A mock load balancer. It polls each node's readiness and stops routing to a node after two
/// failed checks in a row.
struct Balancer {
    up: Arc<[AtomicBool]>,
    _pollers: JoinSet<()>,
}

impl Balancer {
    const PERIOD: Duration = Duration::from_secs(1);

    fn start(cluster: &DevCluster) -> Self {
        let up: Arc<[AtomicBool]> = cluster.nodes.iter().map(|_| AtomicBool::new(true)).collect();
        let mut pollers = JoinSet::new();
        for node in 0..cluster.nodes.len() {
            let client = cluster.client_with(Self::PERIOD).pinned(node).with_deadline(Self::PERIOD);
            let up = Arc::clone(&up);
            pollers.spawn(async move {
                let mut failures = 0;
                loop {
                    let response = client.send(Request::get("/v1/sys/ready")).await;
                    let ready = response.is_ok_and(|response| response.status == StatusCode::OK);
                    failures = if ready { 0 } else { failures + 1 };
                    up[node].store(failures < 2, Ordering::Relaxed);
                    sleep(Self::PERIOD).await;
                }
            });
        }
        Self { up, _pollers: pollers }
    }

    fn sends_to(&self, node: usize) -> bool {
        self.up[node].load(Ordering::Relaxed)
    }
}

/// Background clients that retry a failed request once, on any node that the load balancer
/// considers ready.
struct Load {
    stop: Arc<AtomicBool>,
    requests: Arc<AtomicUsize>,
    retries: Arc<AtomicUsize>,
    callers: JoinSet<Vec<String>>,
}

struct LoadReport {
    requests: usize,
    retries: usize,
    failed: Vec<String>,
}

impl Load {
    async fn start(cluster: &DevCluster, balancer: &Balancer, callers: u32) -> Self {
        let client = cluster.client();
        client
            .create_key(&CreateKey { name: "load".into(), ..CreateKey::default() })
            .await
            .expect("the key is created");
        let plaintext: Bytes64 = b"attack at dawn".to_vec().into();
        let item = Encrypt {
            plaintext: plaintext.0.into(),
            aad: Bytes64::default(),
            ..Encrypt::default()
        };
        let created = client.encrypt("load", &item).await.expect("encryption succeeds");
        let decrypt = Decrypt {
            ciphertext: created.ciphertext,
            aad: Bytes64::default(),
            ..Decrypt::default()
        };
        let mut load = Self {
            stop: Arc::default(),
            requests: Arc::default(),
            retries: Arc::default(),
            callers: JoinSet::new(),
        };
        for number in 0..callers {
            let caller = Caller {
                nodes: (0..cluster.nodes.len()).map(|node| cluster.direct(node)).collect(),
                up: Arc::clone(&balancer.up),
                random: Random::new(u64::from(number)),
                requests: Arc::clone(&load.requests),
                retries: Arc::clone(&load.retries),
            };
            load.callers.spawn(caller.work(number, decrypt.clone(), Arc::clone(&load.stop)));
        }
        load
    }

    async fn stop(self) -> LoadReport {
        self.stop.store(true, Ordering::Relaxed);
        let failed = self.callers.join_all().await.concat();
        let [requests, retries] =
            [&self.requests, &self.retries].map(|count| count.load(Ordering::Relaxed));
        LoadReport { requests, retries, failed }
    }
}

struct Caller {
    nodes: Vec<Client>,
    up: Arc<[AtomicBool]>,
    random: Random,
    requests: Arc<AtomicUsize>,
    retries: Arc<AtomicUsize>,
}

impl Caller {
    /// Decrypts in a loop, occasionally creating a key. Returns the errors of requests that failed
    /// twice.
    async fn work(mut self, number: u32, decrypt: Decrypt, stop: Arc<AtomicBool>) -> Vec<String> {
        let mut failed = Vec::new();
        for created in 0.. {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let request = if self.random.percent(10) {
                let body =
                    CreateKey { name: format!("k{number}-{created}"), ..CreateKey::default() };
                let request = Request::change(Method::POST, "/v1/keys").expect("randomness");
                request.json(&body)
            } else {
                Request::usage("/v1/keys/load/decrypt").json(&decrypt)
            };
            if let Err(error) = self.send_with_retry(&request.expect("the body serializes")).await {
                failed.push(error);
            }
        }
        failed
    }

    async fn send_with_retry(&mut self, request: &Request) -> Result<(), String> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let Err(first) = self.attempt(request).await else { return Ok(()) };
        self.retries.fetch_add(1, Ordering::Relaxed);
        self.attempt(request).await.map_err(|second| format!("{first}; then {second}"))
    }

    async fn attempt(&mut self, request: &Request) -> Result<(), String> {
        let up: Vec<_> =
            (0..self.nodes.len()).filter(|node| self.up[*node].load(Ordering::Relaxed)).collect();
        assert!(!up.is_empty(), "no node is ready");
        let node = up[self.random.index(up.len())];
        match self.nodes[node].send(request.clone()).await {
            Ok(response) if response.status.is_success() => Ok(()),
            Ok(response) => Err(format!("{node}: {} {:?}", response.status, response.problem())),
            Err(error) => Err(format!("{node}: {error}")),
        }
    }
}
