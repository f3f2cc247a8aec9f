//! Tests the Helm chart under load and faults on a real Kubernetes cluster (`chaos_tests::kube`).
//!
//! Under load a request may fail once, but a retry two seconds later must succeed.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use chaos_tests::kube::callers::{ServiceEndpoint, ServiceWorkload};
use chaos_tests::kube::{self, Namespace};
use chaos_tests::random::Random;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use wire::{ClusterStatus, Role};

use crate::e2e::support::{check_history, clients, figure, size, until};

/// The name that the chart gives to the `StatefulSet` and the client-facing Service.
const NAME: &str = "demo-strongroom";
const INSTALL_TIMEOUT: Duration = Duration::from_mins(1);
const ROLLOUT_TIMEOUT: Duration = Duration::from_mins(5);
const DNS_CACHE_TTL: Duration = Duration::from_secs(30);
/// What the first node logs when it begins to form a cluster.
const BOOTSTRAP: &str = "this node bootstraps the cluster";
/// What the leader logs for each new voter.
const PROMOTION: &str = "promoting a learner to voter";

/// Runs `helm install`, then the commands from the chart's post-install notes, unchanged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_install_ends_in_a_cluster_that_encrypts() {
    if !kube::enter(module_path!(), "an_install_ends_in_a_cluster_that_encrypts", None) {
        return;
    }
    let kube = Namespace::create(NAME).await;
    let started = Instant::now();
    let notes = kube.helm(&chart(), &json!({})).await;
    kube.await_rollout(INSTALL_TIMEOUT).await;
    figure("seconds of helm install --wait", started.elapsed().as_secs());

    let (first_steps, _) = notes.split_once("BEFORE REAL USE").expect("the notes have two parts");
    let output = kube.run(&commands(first_steps)).await;
    figure("seconds from an install to the first encryption", started.elapsed().as_secs());
    assert!(output.contains("attack at dawn") && output.contains("ciphertext"), "{output}");

    let endpoint = load_credentials(&kube).await;
    let status = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    figure("seconds from an install to three voters, at most", started.elapsed().as_secs());
    assert!(started.elapsed() < INSTALL_TIMEOUT, "{:?}", started.elapsed());
    let mut zones: Vec<_> = status.nodes.iter().filter_map(|node| node.zone.as_deref()).collect();
    zones.sort_unstable();
    assert_eq!(zones, ["zone1", "zone2", "zone3"], "each has the zone of its machine");

    // Reinstalling on the same volumes must bring back the same cluster.
    kube.uninstall().await;
    kube.helm(&chart(), &json!({})).await;
    // The new Service has another address.
    let endpoint = load_credentials(&kube).await;
    let again = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    assert_eq!(again.cluster_id, status.cluster_id);
}

/// Runs `helm install` and the commands in the chart's notes up to the first encryption. Returns
/// the elapsed time and the number of commands, counting a multi-line command once.
pub(crate) async fn first_encryption() -> (Duration, usize) {
    let kube = Namespace::create(NAME).await;
    let started = Instant::now();
    let script = commands(&kube.helm(&chart(), &json!({})).await);
    let encrypts = "strongroom encrypt";
    let at = script.find(encrypts).expect("the notes encrypt something");
    let script = &script[..at + script[at..].find('\n').expect("the line ends")];
    let output = kube.run(script).await;
    assert!(output.contains("attack at dawn"), "{output}");
    let is_continuation = |line: &&str| line.starts_with([' ', '}']);
    (started.elapsed(), 1 + script.lines().filter(|line| !is_continuation(line)).count())
}

/// Restarts a Helm release, updates it with one node down, and scales it up and down, all under
/// load.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollouts_and_scaling_fail_no_request() {
    if !kube::enter(module_path!(), "rollouts_and_scaling_fail_no_request", None) {
        return;
    }
    let seed = Random::seed();
    let kube = Namespace::create(NAME).await;
    let chart = chart();
    kube.helm(&chart, &json!({})).await;
    let endpoint = fetch_credentials(&kube).await;
    await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    kube.await_rollout(INSTALL_TIMEOUT).await;
    let mut callers = ServiceWorkload::start(&endpoint, clients(16), seed);
    await_operations(&callers, 300).await;

    // Test `kubectl rollout restart` only if `CHAOS_RESTARTS` is set. Restarting nodes one by
    // one is already tested by the Helm upgrade below and by the graceful shutdown tests.
    for _ in 0..size("CHAOS_RESTARTS", 0) {
        let restart = format!("kubectl rollout restart statefulset/{NAME}");
        kube.run(&restart).await;
        figure("seconds of a rolling restart", kube.await_rollout(ROLLOUT_TIMEOUT).await.as_secs());
        assert_no_failures("a rolling restart", seed, &callers);
    }

    update_with_one_down(&kube, &chart, &callers).await;
    assert_no_failures("an update with one node down", seed, &callers);

    for replicas in [5, 3, 5].into_iter().take(size("CHAOS_SCALES", 2)) {
        let values = json!({"replicas": replicas, "podAnnotations": {"build": "2"}});
        let started = Instant::now();
        kube.helm(&chart, &values).await;
        kube.await_rollout(ROLLOUT_TIMEOUT).await;
        await_voters(&endpoint, replicas, ROLLOUT_TIMEOUT).await;
        figure(&format!("seconds to {replicas} voters"), started.elapsed().as_secs());
    }
    finish("rollouts", seed, &mut callers).await;
}

/// Disconnects node 0 during an upgrade. The pod that Kubernetes deletes must keep running until
/// node 0 is back, to preserve quorum.
async fn update_with_one_down(kube: &Namespace, chart: &Path, callers: &ServiceWorkload) {
    kube.set_partitioned(0, true).await;
    // The Service sends no new connection to a pod that is not ready.
    kube.run(&format!("kubectl wait pod/{NAME}-0 --for condition=Ready=false --timeout 1m")).await;
    // Some requests failed because they were routed to the node that the test disconnected. Report
    // them separately, so that they are not blamed on the Helm upgrade.
    figure("failed after one repeat while the node was lost", callers.failed().len());
    callers.reset_failures();
    kube.helm(chart, &json!({"podAnnotations": {"build": "2"}})).await;
    await_operations(callers, 500).await;
    kube.set_partitioned(0, false).await;
    figure(
        "seconds of an update once the node is back",
        kube.await_rollout(ROLLOUT_TIMEOUT).await.as_secs(),
    );
}

/// Kills containers and hosts at random times during bootstrap. Exactly one cluster must result.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_survives_kills_at_any_moment() {
    if !kube::enter(module_path!(), "bootstrap_survives_kills_at_any_moment", None) {
        return;
    }
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let chart = chart();
    let rounds = size("CHAOS_ROUNDS", 2);
    let mut kills = 0;
    let mut interruptions = 0;
    let mut worst = Duration::ZERO;
    let mut round = 0;
    // The test is inconclusive until a kill has fallen into a bootstrap.
    while round < rounds || interruptions == 0 {
        assert!(round < rounds + 10, "CHAOS_SEED={seed}: every kill missed the bootstrap");
        println!("round {round}");
        let kube = Namespace::create(NAME).await;
        kube.helm(&chart, &json!({})).await;
        // Pods and their DNS names take much longer to appear than the bootstrap lasts, so every
        // other round starts its kills with the bootstrap itself.
        if round % 2 == 0 {
            await_bootstrap(&kube).await;
        }
        let mut volume_lost = false;
        for _ in 0..random.within(1..5) {
            let pod = random.index(3);
            kube.await_server(pod).await;
            // Short delays are the most likely, because the bootstrap takes only a moment.
            let delay_max = random.within(1..2500);
            sleep(Duration::from_millis(random.within(0..delay_max))).await;
            let logs: String = (0..3).map(|pod| kube.log(pod)).collect();
            let unfinished = logs.contains(BOOTSTRAP) && logs.matches(PROMOTION).count() < 2;
            interruptions += usize::from(unfinished);
            // Once all three nodes are members, losing a second volume would lose quorum and need
            // manual recovery, so avoid that.
            let all_admitted = logs.matches("AdmitGranted").count() > 1;
            match random.within(0..4) {
                0 => kube.lose_host(pod).await,
                1 if volume_lost && all_admitted => kube.lose_host(pod).await,
                1 => {
                    volume_lost = true;
                    kube.lose_host_and_volume(pod).await;
                }
                _ => kube.kill(pod).await,
            }
            kills += 1;
        }
        let started = Instant::now();
        assert_one_cluster(&kube).await;
        worst = worst.max(started.elapsed());
        round += 1;
    }
    figure("rounds of founding", round);
    figure("kills while founding", kills);
    figure("kills between the bootstrap and the third voter", interruptions);
    figure("seconds to one cluster of three after the last kill, worst", worst.as_secs());
}

/// The bootstrapping node loses its volume while there are only two voters. The cluster was never
/// used, so the nodes abandon it and bootstrap a new one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_restarts_after_losing_quorum() {
    if !kube::enter(module_path!(), "bootstrap_restarts_after_losing_quorum", None) {
        return;
    }
    let kube = bootstrap_two_voters().await;
    kube.lose_host_and_volume(0).await;
    kube.set_partitioned(2, false).await;
    assert_one_cluster(&kube).await;
}

/// Installs the chart but stalls the bootstrap at two voters, after the cluster has created its
/// internal keys. To do so, it partitions pod 2 once the bootstrap has begun and before that pod
/// can join.
async fn bootstrap_two_voters() -> Namespace {
    for _ in 0..5 {
        let kube = Namespace::create(NAME).await;
        kube.helm(&chart(), &json!({})).await;
        let logged = |description: &str| kube.log(0).contains(description);
        let changed = |subject: &str| logged(&format!(r#""subject":"{subject}""#));
        await_bootstrap(&kube).await;
        kube.set_partitioned(2, true).await;
        let was_quicker = || changed(&format!("{NAME}-2"));
        let two_vote = || logged(PROMOTION) && changed("lineage");
        until("two voters", INSTALL_TIMEOUT, || two_vote() || was_quicker()).await;
        if !was_quicker() {
            return kube;
        }
    }
    panic!("pod 2 always joined before it was cut off");
}

async fn await_bootstrap(kube: &Namespace) {
    let started = || kube.log(0).contains(BOOTSTRAP);
    until("the bootstrap starts", INSTALL_TIMEOUT, started).await;
}

/// Two nodes lose their volumes while the third is partitioned. They must wait instead of
/// bootstrapping a second cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_majority_does_not_bootstrap_a_second_cluster() {
    if !kube::enter(module_path!(), "a_lost_majority_does_not_bootstrap_a_second_cluster", None) {
        return;
    }
    let seed = Random::seed();
    let mut random = Random::new(seed);
    let chart = chart();
    let rounds = size("CHAOS_LOSSES", 1);
    for round in 0..rounds {
        println!("round {round}");
        let kube = Namespace::create(NAME).await;
        kube.helm(&chart, &json!({})).await;
        let endpoint = fetch_credentials(&kube).await;
        let before = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
        let client = endpoint.client();
        let body = wire::CreateKey { name: "kept".into(), ..wire::CreateKey::default() };
        client.create_key(&body).await.expect("the cluster serves");

        let survivor = random.index(3);
        let lost: Vec<_> = (0..3).filter(|pod| *pod != survivor).collect();
        kube.set_partitioned(survivor, true).await;
        for pod in &lost {
            kube.lose_host_and_volume(*pod).await;
        }
        for pod in &lost {
            kube.await_server(*pod).await;
        }
        // The two nodes find each other only after their old addresses have left the DNS cache.
        let quiet_until =
            Instant::now() + DNS_CACHE_TTL + Duration::from_secs(random.within(4..12));
        while Instant::now() < quiet_until {
            for pod in &lost {
                let phase = phase(&kube, *pod).await;
                assert_ne!(phase, "serving", "CHAOS_SEED={seed}: pod {pod} belongs to a cluster");
            }
            sleep(Duration::from_secs(1)).await;
        }
        // A failed `kubectl exec` would have passed the check above.
        for pod in &lost {
            assert_eq!(phase(&kube, *pod).await, "uninitialised", "CHAOS_SEED={seed}: pod {pod}");
        }
        kube.set_partitioned(survivor, false).await;

        recover(&kube, &chart, survivor, &lost).await;
        let after = await_voters(&endpoint, 3, ROLLOUT_TIMEOUT).await;
        assert_eq!(after.lineage_id, before.lineage_id);
        client.key("kept").await.expect("the acknowledged key survived");
    }
    figure("rounds with two volumes lost and the third cut off", rounds);
}

/// Follows the quorum-loss recovery procedure from the chart's manual.
async fn recover(kube: &Namespace, chart: &Path, survivor: usize, lost: &[usize]) {
    let gone: Vec<_> = lost.iter().map(|pod| format!("{NAME}-{pod}")).collect();
    scale_to_zero(kube).await;
    kube.helm(chart, &json!({"maintenance": true})).await;
    kube.await_rollout(INSTALL_TIMEOUT).await;
    let recover = format!(
        "kubectl exec -i {NAME}-{survivor} -- strongroom recover --operator-key /dev/stdin \
         --i-know-that-these-nodes-are-gone {} < operator.pem",
        gone.join(",")
    );
    let output = kube.run(&recover).await;
    assert!(output.contains("cluster_id"), "{output}");
    scale_to_zero(kube).await;
    kube.helm(chart, &json!({})).await;
}

async fn scale_to_zero(kube: &Namespace) {
    kube.run(&format!("kubectl scale statefulset/{NAME} --replicas=0")).await;
    kube.await_rollout(Duration::from_mins(2)).await;
}

/// Returns the working tree's Helm chart. Its image contains the binary under test.
fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/strongroom")
}

/// Extracts the shell commands, which are the indented lines, from the chart's notes.
fn commands(notes: &str) -> String {
    let lines = notes.lines().filter_map(|line| line.strip_prefix("  "));
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Fetches the first admin token of an auto-bootstrapped cluster with `strongroom init`, as the
/// chart's notes describe.
async fn fetch_credentials(kube: &Namespace) -> ServiceEndpoint {
    let init = format!(
        "until kubectl exec {NAME}-0 -- strongroom init --operator-key - --shell \
         >strongroom.env 2>said; do sleep 1; done"
    );
    timeout(INSTALL_TIMEOUT, kube.run(&init)).await.unwrap_or_else(|_| {
        let printed = std::fs::read_to_string(kube.folder().join("said"));
        panic!("no first token: {printed:?}")
    });
    load_credentials(kube).await
}

/// Loads the admin token and CA certificate from `strongroom.env`, and saves the operator's signing
/// key from that file as `operator.pem`.
async fn load_credentials(kube: &Namespace) -> ServiceEndpoint {
    let script = ". ./strongroom.env; printf '%s' \"$STRONGROOM_OPERATOR_KEY\" >operator.pem; \
                  printf '%s' \"$STRONGROOM_CACERT\" >ca.pem; printf '%s' \"$STRONGROOM_TOKEN\"";
    let token = kube.run(script).await;
    let ca = std::fs::read_to_string(kube.folder().join("ca.pem")).expect("it is written");
    ServiceEndpoint { address: kube.forward(NAME, 8443).await, ca, token }
}

/// Waits until the cluster consists of exactly `voters` voters, all caught up.
async fn await_voters(endpoint: &ServiceEndpoint, voters: usize, limit: Duration) -> ClusterStatus {
    let client = endpoint.client();
    let deadline = Instant::now() + limit;
    loop {
        let status = client.cluster().await;
        if let Ok(status) = &status
            && status.nodes.len() == voters
            && status.nodes.iter().all(|node| {
                matches!(node.role, Some(Role::Leader | Role::Follower)) && node.lag == Some(0)
            })
        {
            return status.clone();
        }
        assert!(Instant::now() < deadline, "not {voters} voters within {limit:?}: {status:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// Asserts that all nodes belong to one cluster with three voters.
async fn assert_one_cluster(kube: &Namespace) {
    kube.await_rollout(ROLLOUT_TIMEOUT).await;
    let endpoint = fetch_credentials(kube).await;
    let status = await_voters(&endpoint, 3, ROLLOUT_TIMEOUT).await;
    for pod in 0..3 {
        // Query each pod directly. A pod in a different cluster would reject this token.
        let query = format!(
            "kubectl exec {NAME}-{pod} -- env STRONGROOM_TOKEN={} \
             strongroom --addr https://localhost:8443 -o json status",
            endpoint.token
        );
        let output = kube.run(&query).await;
        assert!(output.contains(&status.cluster_id), "{NAME}-{pod}: {output}");
    }
}

async fn phase(kube: &Namespace, pod: usize) -> String {
    let output = kube.try_run(&format!("kubectl exec {NAME}-{pod} -- strongroom health")).await;
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Waits until the clients have completed `operations` more requests.
async fn await_operations(callers: &ServiceWorkload, operations: usize) {
    let enough = callers.done() + operations;
    let deadline = Instant::now() + ROLLOUT_TIMEOUT;
    while callers.done() < enough {
        assert!(Instant::now() < deadline, "{:?}", callers.failed());
        sleep(Duration::from_millis(50)).await;
    }
}

fn assert_no_failures(description: &str, seed: u64, callers: &ServiceWorkload) {
    let failed = callers.failed();
    assert!(failed.is_empty(), "{description}, CHAOS_SEED={seed}: {failed:#?}");
}

/// Stops the background clients. Asserts that every request succeeded within one retry, and that no
/// acknowledged key or ciphertext was lost.
async fn finish(description: &str, seed: u64, callers: &mut ServiceWorkload) {
    callers.stop().await;
    let (acknowledged, lost) = callers.lost().await;
    let failed = callers.failed().len();
    figure(&format!("{description}: operations"), callers.done());
    figure(&format!("{description}: saved by one repeat"), callers.retried() - failed);
    figure(&format!("{description}: failed after one repeat"), failed);
    figure(&format!("{description}: acknowledged"), acknowledged);
    figure(&format!("{description}: acknowledged and lost"), lost);
    check_history(&format!("deploy-{description}"), seed, &callers.recorder().history());
    assert_eq!(lost, 0);
    assert_no_failures(description, seed, callers);
}

/// Asserts that a command succeeded, and returns its stdout.
pub(crate) fn expect_stdout(output: &Output) -> String {
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {printed}", output.status);
    String::from_utf8_lossy(&output.stdout).into_owned()
}
