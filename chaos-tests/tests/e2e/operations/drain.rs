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
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let balancer = Balancer::start(&cluster);
    let load = Load::start(&cluster, &balancer, clients(16)).await;
    let (mut drained, mut ended) = (Duration::ZERO, Duration::ZERO);
    let nodes = cluster.nodes.len();
    for node in (0..rounds * nodes).map(|turn| turn % nodes) {
        let began = Instant::now();
        let output = run(&mut drain(&cluster, node)).await;
        assert!(output.status.success(), "{}", output_text(&output));
        drained = drained.max(began.elapsed());
        let began = Instant::now();
        cluster.terminate(node);
        cluster.await_exit(node).await;
        ended = ended.max(began.elapsed());
        cluster.restart(node).await;
        // Like a Kubernetes rollout, continue only once the restarted node passes
        // `/v1/sys/settled`.
        await_settled(&cluster, node).await;
        until("callers are sent to it", WAIT_TIMEOUT, || balancer.sends_to(node)).await;
    }
    let LoadReport { asked, repeated, failed } = load.stop().await;
    figure("nodes restarted", rounds * nodes);
    figure("requests", asked);
    figure("requests repeated", repeated);
    figure("requests failed", failed.len());
    figure("longest wait until a node may end", format!("{} ms", drained.as_millis()));
    figure("longest end of a node", format!("{} ms", ended.as_millis()));
    assert!(asked > 100, "too little load: {asked} requests");
    assert!(failed.is_empty(), "{} requests failed twice, the first: {}", failed.len(), failed[0]);
    assert!(ended < Duration::from_secs(10), "it is killed after ten seconds: {ended:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drains_proceed_one_at_a_time_and_preserve_quorum() {
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let leader = cluster.leader().await;
    let (down, draining) = ((leader + 1) % 3, (leader + 2) % 3);
    let name = cluster.nodes[down].name.clone();
    cluster.kill(down);
    cluster.await_exit(down).await;

    // Draining a node whose server is already down succeeds without waiting.
    let began = Instant::now();
    let output = run(&mut drain(&cluster, down)).await;
    assert!(output.status.success() && began.elapsed() < WAIT_TIMEOUT, "{}", output_text(&output));

    // With one node down, both others are needed for quorum, so a drain must wait while the node
    // keeps serving.
    let mut waiting = DrainCommand::begin(&cluster, draining).await;
    assert!(waiting.said.contains(&name), "{}", waiting.said);
    assert!(waiting.said.contains("delete the pod of"), "{}", waiting.said);
    until_status(&cluster, "the cluster says whom it waits for", WAIT_TIMEOUT, |status| {
        let node = status.nodes.iter().find(|node| node.id == cluster.nodes[draining].id);
        let leaving = node.and_then(|node| node.leaving.as_ref());
        leaving.is_some_and(|leaving| leaving.waits_for == [cluster.nodes[down].id])
    })
    .await;
    let shown = cluster.run_cli(&["status"]).await;
    assert!(output_text(&shown).contains("is about to stop and waits"), "{}", output_text(&shown));
    assert_eq!(
        get_status(&cluster, draining, "/v1/sys/ready").await,
        StatusCode::SERVICE_UNAVAILABLE
    );
    assert_eq!(get_status(&cluster, leader, "/v1/sys/ready").await, StatusCode::OK);
    cluster.direct(draining).cluster().await.expect("a draining node still serves");
    cluster.restart(down).await;
    assert!(waiting.ends().await, "the drain must finish once the other node is back");

    cluster.terminate(draining);
    cluster.await_exit(draining).await;
    cluster.restart(draining).await;
    await_settled(&cluster, draining).await;

    // Of two simultaneous drains, one proceeds and the other waits until the first node is back.
    let (first, second) = (down, draining);
    let (mut one, mut other) =
        (DrainCommand::start(&cluster, first), DrainCommand::start(&cluster, second));
    let first_went = tokio::select! {
        ended = one.ends() => { assert!(ended); true }
        ended = other.ends() => { assert!(ended); false }
    };
    let (gone, mut left) = if first_went { (first, other) } else { (second, one) };
    assert!(
        timeout(Duration::from_secs(3), left.ends()).await.is_err(),
        "two drains finished at once"
    );
    cluster.terminate(gone);
    cluster.restart(gone).await;
    assert!(left.ends().await);

    // Draining all nodes at once is a full shutdown, so none has to wait.
    let (mut a, mut b, mut c) = (
        DrainCommand::start(&cluster, 0),
        DrainCommand::start(&cluster, 1),
        DrainCommand::start(&cluster, 2),
    );
    let all = async { tokio::join!(a.ends(), b.ends(), c.ends()) };
    let began = Instant::now();
    assert_eq!(timeout(WAIT_TIMEOUT, all).await, Ok((true, true, true)));
    figure("seconds until all may end", format!("{:.1}", began.elapsed().as_secs_f64()));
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
    let give_up = Instant::now() + WAIT_TIMEOUT;
    while get_status(cluster, node, "/v1/sys/settled").await != StatusCode::OK {
        assert!(Instant::now() < give_up, "{} does not settle", cluster.nodes[node].name);
        sleep(Duration::from_millis(50)).await;
    }
}

/// A running `strongroom drain` command.
struct DrainCommand {
    child: Child,
    lines: Lines<BufReader<ChildStderr>>,
    said: String,
}

impl DrainCommand {
    fn start(cluster: &DevCluster, node: usize) -> Self {
        let mut command = drain(cluster, node);
        command.stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("the process starts");
        let lines = BufReader::new(child.stderr.take().expect("the stream is piped")).lines();
        Self { child, lines, said: String::new() }
    }

    /// Starts a drain and waits until it reports which node it is waiting for.
    async fn begin(cluster: &DevCluster, node: usize) -> Self {
        let mut waiting = Self::start(cluster, node);
        let line = timeout(WAIT_TIMEOUT, waiting.lines.next_line())
            .await
            .expect("the command prints a line");
        waiting.said = line.expect("the output is UTF-8").unwrap_or_default();
        assert!(waiting.said.starts_with("waiting:"), "{}", waiting.said);
        waiting
    }

    /// Waits for the drain command and returns whether it succeeded in time.
    async fn ends(&mut self) -> bool {
        timeout(3 * WAIT_TIMEOUT, self.child.wait())
            .await
            .is_ok_and(|ended| ended.expect("the process ran").success())
    }
}

/// A mock load balancer. It polls each node's readiness and stops routing to a node after two
/// failed checks in a row.
struct Balancer {
    up: Arc<[AtomicBool]>,
    _asking: JoinSet<()>,
}

impl Balancer {
    const PERIOD: Duration = Duration::from_secs(1);

    fn start(cluster: &DevCluster) -> Self {
        let up: Arc<[AtomicBool]> = cluster.nodes.iter().map(|_| AtomicBool::new(true)).collect();
        let mut asking = JoinSet::new();
        for node in 0..cluster.nodes.len() {
            let client = cluster.client_with(Self::PERIOD).pinned(node).with_deadline(Self::PERIOD);
            let up = Arc::clone(&up);
            asking.spawn(async move {
                let mut refusals = 0;
                loop {
                    let answer = client.send(Request::get("/v1/sys/ready")).await;
                    let ready = answer.is_ok_and(|answer| answer.status == StatusCode::OK);
                    refusals = if ready { 0 } else { refusals + 1 };
                    up[node].store(refusals < 2, Ordering::Relaxed);
                    sleep(Self::PERIOD).await;
                }
            });
        }
        Self { up, _asking: asking }
    }

    fn sends_to(&self, node: usize) -> bool {
        self.up[node].load(Ordering::Relaxed)
    }
}

/// Background clients that retry a failed request once, on any node that the load balancer
/// considers ready.
struct Load {
    stop: Arc<AtomicBool>,
    asked: Arc<AtomicUsize>,
    repeated: Arc<AtomicUsize>,
    callers: JoinSet<Vec<String>>,
}

struct LoadReport {
    asked: usize,
    repeated: usize,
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
        let made = client.encrypt("load", &item).await.expect("encryption succeeds");
        let opens =
            Decrypt { ciphertext: made.ciphertext, aad: Bytes64::default(), ..Decrypt::default() };
        let mut load = Self {
            stop: Arc::default(),
            asked: Arc::default(),
            repeated: Arc::default(),
            callers: JoinSet::new(),
        };
        for number in 0..callers {
            let caller = Caller {
                nodes: (0..cluster.nodes.len()).map(|node| cluster.direct(node)).collect(),
                up: Arc::clone(&balancer.up),
                random: Random::new(u64::from(number)),
                asked: Arc::clone(&load.asked),
                repeated: Arc::clone(&load.repeated),
            };
            load.callers.spawn(caller.work(number, opens.clone(), Arc::clone(&load.stop)));
        }
        load
    }

    async fn stop(self) -> LoadReport {
        self.stop.store(true, Ordering::Relaxed);
        let failed = self.callers.join_all().await.concat();
        let [asked, repeated] =
            [&self.asked, &self.repeated].map(|count| count.load(Ordering::Relaxed));
        LoadReport { asked, repeated, failed }
    }
}

struct Caller {
    nodes: Vec<Client>,
    up: Arc<[AtomicBool]>,
    random: Random,
    asked: Arc<AtomicUsize>,
    repeated: Arc<AtomicUsize>,
}

impl Caller {
    /// Decrypts in a loop, occasionally creating a key. Returns the errors of requests that failed
    /// twice.
    async fn work(mut self, number: u32, opens: Decrypt, stop: Arc<AtomicBool>) -> Vec<String> {
        let mut failed = Vec::new();
        for made in 0.. {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let request = if self.random.percent(10) {
                let body = CreateKey { name: format!("k{number}-{made}"), ..CreateKey::default() };
                let request = Request::change(Method::POST, "/v1/keys").expect("randomness");
                request.json(&body)
            } else {
                Request::usage("/v1/keys/load/decrypt").json(&opens)
            };
            if let Err(why) = self.send_with_retry(&request.expect("the body serializes")).await {
                failed.push(why);
            }
        }
        failed
    }

    async fn send_with_retry(&mut self, request: &Request) -> Result<(), String> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        let Err(first) = self.attempt(request).await else { return Ok(()) };
        self.repeated.fetch_add(1, Ordering::Relaxed);
        self.attempt(request).await.map_err(|second| format!("{first}; then {second}"))
    }

    async fn attempt(&mut self, request: &Request) -> Result<(), String> {
        let up: Vec<_> =
            (0..self.nodes.len()).filter(|node| self.up[*node].load(Ordering::Relaxed)).collect();
        assert!(!up.is_empty(), "no node is ready");
        let node = up[self.random.index(up.len())];
        match self.nodes[node].send(request.clone()).await {
            Ok(answer) if answer.status.is_success() => Ok(()),
            Ok(answer) => Err(format!("{node}: {} {:?}", answer.status, answer.problem())),
            Err(error) => Err(format!("{node}: {error}")),
        }
    }
}
