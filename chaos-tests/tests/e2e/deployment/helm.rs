//! Tests installing and upgrading the Helm chart on the Kubernetes simulator (`chaos_tests::kube`).
//! Needs root.
//!
//! Under load a request may fail once, but a retry two seconds later must succeed.

mod released;

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use chaos_tests::dev_cluster::binary;
use chaos_tests::kube::callers::{ServiceEndpoint, ServiceWorkload};
use chaos_tests::kube::controller::RolloutRules;
use chaos_tests::kube::helm::Chart;
use chaos_tests::kube::{Kubernetes, KubernetesVersion, NAMESPACE};
use chaos_tests::random::Random;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use wire::{ClusterStatus, Role};

use self::released::{install_released, released};
use crate::e2e::support::{check_history, clients, figure, size};

/// The name that the chart gives to the `StatefulSet` and the client-facing Service.
const NAME: &str = "demo-strongroom";
pub(crate) const INSTALL_TIMEOUT: Duration = Duration::from_mins(1);
const ROLLOUT_TIMEOUT: Duration = Duration::from_mins(5);

/// Runs `helm install`, then the commands from the chart's post-install notes, unchanged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_install_ends_in_a_cluster_that_encrypts() {
    let kube = Kubernetes::start(KubernetesVersion {
        zones: &["a", "b", "c"],
        ..KubernetesVersion::default()
    });
    let (chart, started) = (chart(), Instant::now());
    kube.helm(&chart, &json!({})).await.expect("the chart installs");
    kube.wait(INSTALL_TIMEOUT).await;
    figure("seconds of helm install --wait", started.elapsed().as_secs());

    let notes = kube.notes(&chart, &json!({})).await;
    let script = commands(&notes);
    let script =
        script.split("kubectl -n kms create secret").next().expect("split yields a first part");
    let output = expect_stdout(&kube.run_script(script).await);
    figure("seconds from an install to the first encryption", started.elapsed().as_secs());
    assert!(output.contains("attack at dawn") && output.contains("ciphertext"), "{output}");

    let endpoint = load_credentials(&kube).await;
    let status = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    figure("seconds from an install to three voters, at most", started.elapsed().as_secs());
    assert!(started.elapsed() < INSTALL_TIMEOUT, "{:?}", started.elapsed());
    let mut zones: Vec<_> = status.nodes.iter().filter_map(|node| node.zone.as_deref()).collect();
    zones.sort_unstable();
    assert_eq!(zones, ["a", "b", "c"], "each has the zone of its machine");

    // Reinstalling on the same volumes must bring back the same cluster.
    kube.uninstall().await;
    kube.helm(&chart, &json!({})).await.expect("the chart reinstalls");
    let again = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    assert_eq!(again.cluster_id, status.cluster_id);
}

/// Runs `helm install` and the commands in the chart's notes up to the first encryption. Returns
/// the elapsed time and the number of commands, counting a multi-line command once.
pub(crate) async fn first_encryption() -> (Duration, usize) {
    let kube = Kubernetes::start(KubernetesVersion::default());
    let (chart, started) = (chart(), Instant::now());
    kube.helm(&chart, &json!({})).await.expect("the chart installs");
    let script = commands(&kube.notes(&chart, &json!({})).await);
    let encrypts = "strongroom encrypt";
    let at = script.find(encrypts).expect("the notes encrypt something");
    let script = &script[..at + script[at..].find('\n').expect("the line ends")];
    let output = expect_stdout(&kube.run_script(script).await);
    assert!(output.contains("attack at dawn"), "{output}");
    let is_continuation = |line: &&str| line.starts_with([' ', '}']);
    (started.elapsed(), 1 + script.lines().filter(|line| !is_continuation(line)).count())
}

/// Installs the 0.1 chart by following its notes, then upgrades to the current chart under load.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_released_chart_is_upgraded_under_load() {
    let released = released();
    let seed = Random::seed();
    let kube = Kubernetes::start(KubernetesVersion::default());
    let endpoint = install_released(&kube, &released).await;
    let before = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    let mut callers = ServiceWorkload::start(&endpoint, clients(16), seed);
    await_operations(&callers, 300).await;
    kube.helm(&chart(), &json!({})).await.expect("the release upgrades");
    figure("seconds of the upgrade", kube.wait(ROLLOUT_TIMEOUT).await.as_secs());
    await_operations(&callers, 300).await;
    let after = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
    assert_eq!(after.cluster_id, before.cluster_id);
    finish("upgrade", seed, &mut callers).await;
}

/// Restarts a Helm release, updates it with one node down, and scales it up and down, all under
/// load.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollouts_and_scaling_fail_no_request() {
    let seed = Random::seed();
    for rules in
        [RolloutRules::Before137, RolloutRules::From137].into_iter().take(size("CHAOS_VERSIONS", 1))
    {
        let kube = Kubernetes::start(KubernetesVersion { rules, ..KubernetesVersion::default() });
        let chart = chart();
        kube.helm(&chart, &json!({})).await.expect("the chart installs");
        let endpoint = fetch_credentials(&kube).await;
        await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
        kube.wait(INSTALL_TIMEOUT).await;
        let mut callers = ServiceWorkload::start(&endpoint, clients(16), seed);
        await_operations(&callers, 300).await;

        // Test `kubectl rollout restart` only if `CHAOS_RESTARTS` is set. Restarting nodes one by
        // one is already tested by the Helm upgrade below and by the graceful shutdown tests.
        for _ in 0..size("CHAOS_RESTARTS", 0) {
            let restart = format!("kubectl -n {NAMESPACE} rollout restart statefulset/{NAME}");
            expect_stdout(&kube.run_script(&restart).await);
            figure("seconds of a rolling restart", kube.wait(ROLLOUT_TIMEOUT).await.as_secs());
            assert_no_failures("a rolling restart", seed, &callers);
        }

        update_with_one_down(&kube, &chart, &callers).await;
        assert_no_failures("an update with one node down", seed, &callers);

        for replicas in [5, 3, 5].into_iter().take(size("CHAOS_SCALES", 2)) {
            let values = json!({"replicas": replicas, "podAnnotations": {"build": "2"}});
            let started = Instant::now();
            kube.helm(&chart, &values).await.expect("the release scales");
            kube.wait(ROLLOUT_TIMEOUT).await;
            await_voters(&endpoint, replicas, ROLLOUT_TIMEOUT).await;
            figure(&format!("seconds to {replicas} voters"), started.elapsed().as_secs());
        }
        finish("rollouts", seed, &mut callers).await;
    }
}

/// Disconnects node 0 during an upgrade. The pod that Kubernetes deletes must keep running until
/// node 0 is back, to preserve quorum.
async fn update_with_one_down(kube: &Kubernetes, chart: &Chart, callers: &ServiceWorkload) {
    kube.set_partitioned(0, true).await;
    until("callers are sent elsewhere", INSTALL_TIMEOUT, || !kube.receives_traffic(0)).await;
    // Some requests failed because they were routed to the node that the test disconnected. Report
    // them separately, so that they are not blamed on the Helm upgrade.
    figure("failed after one repeat while the node was lost", callers.failed().len());
    callers.reset_failures();
    kube.helm(chart, &json!({"podAnnotations": {"build": "2"}}))
        .await
        .expect("the release upgrades");
    await_operations(callers, 500).await;
    kube.set_partitioned(0, false).await;
    figure(
        "seconds of an update once the node is back",
        kube.wait(ROLLOUT_TIMEOUT).await.as_secs(),
    );
}

/// Kills containers and hosts at random times during bootstrap. Exactly one cluster must result.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_survives_kills_at_any_moment() {
    let seed = Random::seed();
    let (mut random, chart) = (Random::new(seed), chart());
    let rounds = size("CHAOS_ROUNDS", 2);
    let (mut kills, mut worst) = (0, Duration::ZERO);
    for round in 0..rounds {
        println!("round {round}");
        let kube = Kubernetes::start(KubernetesVersion::default());
        kube.helm(&chart, &json!({})).await.expect("the chart installs");
        until("all pods are there", INSTALL_TIMEOUT, || kube.pods().len() == 3).await;
        let mut volume_lost = false;
        for _ in 0..random.within(1..5) {
            sleep(Duration::from_millis(random.within(0..2500))).await;
            let pod = random.index(3);
            // Once all three nodes are members, losing a second volume would lose quorum and need
            // manual recovery, so avoid that.
            let all_admitted = kube.log(&format!("{NAME}-0")).matches("AdmitGranted").count() > 1;
            match random.within(0..4) {
                0 => kube.lose_host(pod),
                1 if volume_lost && all_admitted => kube.lose_host(pod),
                1 => {
                    volume_lost = true;
                    kube.lose_host_and_volume(pod);
                }
                _ => kube.kill(pod),
            }
            kills += 1;
            until("all pods are there", INSTALL_TIMEOUT, || kube.pods().len() == 3).await;
        }
        let started = Instant::now();
        assert_one_cluster(&kube).await;
        worst = worst.max(started.elapsed());
    }
    figure("rounds of founding", rounds);
    figure("kills while founding", kills);
    figure("seconds to one cluster of three after the last kill, worst", worst.as_secs());
}

/// The bootstrapping node loses its volume while there are only two voters. The cluster was never
/// used, so the nodes abandon it and bootstrap a new one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_restarts_after_losing_quorum() {
    let kube = bootstrap_two_voters().await;
    kube.lose_host_and_volume(0);
    kube.set_partitioned(2, false).await;
    assert_one_cluster(&kube).await;
}

/// Installs the chart but stalls the bootstrap at two voters, after the cluster has created its
/// internal keys. To do so, it partitions pod 2 once the bootstrap has begun and before that pod
/// can join.
async fn bootstrap_two_voters() -> Kubernetes {
    for _ in 0..5 {
        let kube = Kubernetes::start(KubernetesVersion::default());
        kube.helm(&chart(), &json!({})).await.expect("the chart installs");
        let logged = |description: &str| kube.log(&format!("{NAME}-0")).contains(description);
        let changed = |subject: &str| logged(&format!(r#""subject":"{subject}""#));
        until("the bootstrap starts", INSTALL_TIMEOUT, || {
            logged("this node bootstraps the cluster")
        })
        .await;
        kube.set_partitioned(2, true).await;
        let was_quicker = || changed(&format!("{NAME}-2"));
        let two_vote = || logged("promoting a learner to voter") && changed("lineage");
        until("two voters", INSTALL_TIMEOUT, || two_vote() || was_quicker()).await;
        if !was_quicker() {
            return kube;
        }
    }
    panic!("pod 2 always joined before it was cut off");
}

/// Two nodes lose their volumes while the third is partitioned. They must wait instead of
/// bootstrapping a second cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_majority_does_not_bootstrap_a_second_cluster() {
    let seed = Random::seed();
    let (mut random, chart) = (Random::new(seed), chart());
    let rounds = size("CHAOS_LOSSES", 1);
    for round in 0..rounds {
        println!("round {round}");
        let kube = Kubernetes::start(KubernetesVersion::default());
        kube.helm(&chart, &json!({})).await.expect("the chart installs");
        let endpoint = fetch_credentials(&kube).await;
        let before = await_voters(&endpoint, 3, INSTALL_TIMEOUT).await;
        let client = endpoint.client();
        let body = wire::CreateKey { name: "kept".into(), ..wire::CreateKey::default() };
        client.create_key(&body).await.expect("the cluster serves");

        let survivor = random.index(3);
        let lost: Vec<_> = (0..3).filter(|pod| *pod != survivor).collect();
        kube.set_partitioned(survivor, true).await;
        for pod in &lost {
            kube.lose_host_and_volume(*pod);
        }
        until("both are back", INSTALL_TIMEOUT, || kube.pods().len() == 3).await;
        let quiet_until = Instant::now() + Duration::from_secs(random.within(4..12));
        while Instant::now() < quiet_until {
            for pod in &lost {
                let phase = phase(&kube, *pod).await;
                assert_ne!(phase, "serving", "CHAOS_SEED={seed}: pod {pod} belongs to a cluster");
            }
            sleep(Duration::from_millis(200)).await;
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
async fn recover(kube: &Kubernetes, chart: &Chart, survivor: usize, lost: &[usize]) {
    let gone: Vec<_> = lost.iter().map(|pod| format!("{NAME}-{pod}")).collect();
    kube.scale_to_zero().await;
    kube.helm(chart, &json!({"maintenance": true})).await.expect("its pods hold the volumes");
    kube.wait(INSTALL_TIMEOUT).await;
    let recover = format!(
        "kubectl -n {NAMESPACE} exec -i {NAME}-{survivor} -- strongroom recover --operator-key /dev/stdin \
         --i-know-that-these-nodes-are-gone {} < operator.pem",
        gone.join(",")
    );
    let output = expect_stdout(&kube.run_script(&recover).await);
    assert!(output.contains("cluster_id"), "{output}");
    kube.scale_to_zero().await;
    kube.helm(chart, &json!({})).await.expect("the release is restored");
}

/// Returns the working tree's Helm chart, with the binary under test as its image.
fn chart() -> Chart {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../helm/strongroom");
    Chart { folder, program: binary() }
}

/// Extracts the shell commands, which are the indented lines, from the chart's notes.
fn commands(notes: &str) -> String {
    let lines = notes.lines().filter_map(|line| line.strip_prefix("  "));
    // Pause after each background command, to give it the start-up time that a human typist would.
    let script = lines.filter(|line| !line.starts_with("make tokens"));
    script.flat_map(|line| [line, if line.ends_with(" &") { " sleep 1\n" } else { "\n" }]).collect()
}

/// Fetches the first admin token of an auto-bootstrapped cluster with `strongroom init`, as the
/// chart's notes describe.
async fn fetch_credentials(kube: &Kubernetes) -> ServiceEndpoint {
    let init = format!(
        "until kubectl -n {NAMESPACE} exec {NAME}-0 -- strongroom init --operator-key - --shell \
         >strongroom.env 2>said; do sleep 0.2; done"
    );
    let output = timeout(INSTALL_TIMEOUT, kube.run_script(&init)).await.unwrap_or_else(|_| {
        let printed = std::fs::read_to_string(kube.operator_dir().join("said"));
        panic!("no first token: {printed:?}")
    });
    expect_stdout(&output);
    load_credentials(kube).await
}

/// Loads the admin token and CA certificate from `strongroom.env`, and saves the operator's signing
/// key from that file as `operator.pem`.
async fn load_credentials(kube: &Kubernetes) -> ServiceEndpoint {
    let script = ". ./strongroom.env; printf '%s' \"$STRONGROOM_OPERATOR_KEY\" >operator.pem; \
                  printf '%s' \"$STRONGROOM_CACERT\" >ca.pem; printf '%s' \"$STRONGROOM_TOKEN\"";
    let token = expect_stdout(&kube.run_script(script).await);
    let ca = std::fs::read_to_string(kube.operator_dir().join("ca.pem")).expect("it is written");
    ServiceEndpoint { address: kube.external_address(NAME, 8443), ca, token }
}

/// Waits until the cluster consists of exactly `voters` voters, all caught up.
async fn await_voters(endpoint: &ServiceEndpoint, voters: usize, limit: Duration) -> ClusterStatus {
    let (client, deadline) = (endpoint.client(), Instant::now() + limit);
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
async fn assert_one_cluster(kube: &Kubernetes) {
    kube.wait(ROLLOUT_TIMEOUT).await;
    let endpoint = fetch_credentials(kube).await;
    let status = await_voters(&endpoint, 3, ROLLOUT_TIMEOUT).await;
    for pod in 0..3 {
        // Query each pod directly. A pod in a different cluster would reject this token.
        let token = format!("STRONGROOM_TOKEN={}", endpoint.token);
        let args = [
            "env",
            &token,
            "strongroom",
            "--addr",
            "https://localhost:8443",
            "-o",
            "json",
            "status",
        ];
        let output = expect_stdout(&kube.exec(&format!("{NAME}-{pod}"), &args).await);
        assert!(output.contains(&status.cluster_id), "{NAME}-{pod}: {output}");
    }
}

async fn phase(kube: &Kubernetes, pod: usize) -> String {
    let output = kube.exec(&format!("{NAME}-{pod}"), &["strongroom", "health"]).await;
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub(crate) async fn until(description: &str, limit: Duration, condition: impl Fn() -> bool) {
    crate::e2e::support::until(description, limit, condition).await;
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
