//! Measures the latency of an encryption in clusters that span sites, and the time until
//! encryption resumes after the leader's site is lost.
//!
//! The layouts are those of the chaos scenarios. Only the cluster that is being measured runs.
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `STANDBY_MS` (the round
//! trip to the standby). With 5 or more rounds, a missed threshold fails the run.

use std::error::Error;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use benches::cluster::env_or;
use benches::load::{LoadTarget, Pacing, RoundResult, Workload};
use benches::report::{Spread, ThresholdResult, median_ms, report_thresholds};
use chaos_tests::dev_cluster::binary;
use chaos_tests::proxy::{Link, Links, links_between};
use chaos_tests::run::{Cluster, RunOptions};
use chaos_tests::scenario::{ClusterShape, Scenario};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};
use wire::{CreateKey, Encrypt, Span};

type Outcome<T> = Result<T, Box<dyn Error>>;

const KEY: &str = "k";
const ROUNDS_FULL: usize = 5;
const TIME_LIMIT: Duration = Duration::from_mins(1);
/// Lets the nodes finish the work that follows a start and an election.
const SETTLE_TIME: Duration = Duration::from_millis(300);
const PROBE_INTERVAL: Duration = Duration::from_millis(25);
/// For how long the other site receives nothing before the leader's site is lost.
const LAG: Duration = Duration::from_millis(500);
/// The name, the pacing and the number of connections of each load.
const LOADS: [(&str, Pacing, usize); 3] = [
    ("1 caller", Pacing::Closed, 1),
    ("steady 200/s", Pacing::Open(200), 32),
    ("steady 1,000/s", Pacing::Open(1_000), 128),
];
/// The first of the layouts whose quorum spans sites.
const FIRST_DISTANT: usize = 4;
const LEADER_SITE: &[usize] = &[0, 1];
const OTHER_SITE: &[usize] = &[2, 3];

#[tokio::main(flavor = "multi_thread", worker_threads = 1)]
pub(crate) async fn main() -> Outcome<ExitCode> {
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let logs = tempfile::tempdir()?;
    let one_site =
        create(logs.path(), "region-loss", |shape| *shape = ClusterShape::default()).await?;
    let standby = create(logs.path(), "region-loss", |shape| {
        shape.links[0].round_trip = Span(env_or("STANDBY_MS", 150));
    })
    .await?;
    let three_sites = create(logs.path(), "site-loss", |shape| {
        shape.zones.extend(shape.arbiter.take());
        shape.nodes += 1;
    })
    .await?;
    let two_sites = create(logs.path(), "site-loss", |_| {}).await?;

    let subjects = [
        ("one site", &one_site, &[][..]),
        ("one site, measured again", &one_site, &[]),
        ("one site and a distant standby", &standby, &[]),
        ("one site and a stopped standby", &standby, &[3]),
        ("three sites", &three_sites, &[]),
        ("two sites and an arbiter", &two_sites, &[]),
        ("two sites and an arbiter, one site lost", &two_sites, OTHER_SITE),
    ];
    let mut results = subjects.map(|_| LOADS.map(|_| Vec::new()));
    for round in 0..rounds {
        eprintln!("latency: round {} of {rounds}", round + 1);
        // Rotate the order, so that drift affects all subjects alike.
        for subject in (0..subjects.len()).map(|place| (place + round) % subjects.len()) {
            let (_, cluster, stopped) = subjects[subject];
            measure_latency(cluster, stopped, &mut results[subject]).await?;
        }
    }
    let mut thresholds = report_latency(&subjects.map(|(name, ..)| name), &results);
    thresholds.push(measure_losses(&two_sites, rounds).await?);
    Ok(report_thresholds(&thresholds, rounds >= ROUNDS_FULL))
}

/// Creates a variant of a scenario's cluster with one key, and stops it.
async fn create(
    logs: &Path,
    name: &str,
    change: impl FnOnce(&mut ClusterShape),
) -> Outcome<Cluster> {
    let mut scenario = Scenario::load(name)?;
    change(&mut scenario.cluster);
    let options = RunOptions {
        name: name.to_owned(),
        scenario,
        seed: 0,
        binary: binary(),
        previous_binary: None,
        out: logs.to_owned(),
        command: String::new(),
    };
    let cluster = Cluster::start(&options, None).await?;
    cluster.client.create_key(&CreateKey { name: KEY.into(), ..CreateKey::default() }).await?;
    cluster.kill(&members(&cluster)).await?;
    Ok(cluster)
}

fn members(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.shape.members()).collect()
}

fn request() -> Encrypt {
    Encrypt { plaintext: vec![7; 64].into(), ..Encrypt::default() }
}

/// Heals the network, starts every node and makes the first one the leader.
async fn restore(cluster: &Cluster) -> Outcome<()> {
    cluster.set_network_faults(&Links::new());
    members(cluster).into_iter().try_for_each(|node| cluster.start_node(node))?;
    cluster.await_healthy(TIME_LIMIT).await?;
    cluster.make_leader(0).await?;
    cluster.client.encrypt(KEY, &request()).await?;
    sleep(SETTLE_TIME).await;
    Ok(())
}

/// Fails unless the first node leads, because the figure would then describe another case.
async fn check_leader(cluster: &Cluster) -> Outcome<()> {
    let health = cluster.client.pinned(0).health().await?;
    if health.leader == health.node_id { Ok(()) } else { Err("the leader changed".into()) }
}

/// Sends each load to the leader, and adds a round to its results.
async fn measure_latency(
    cluster: &Cluster,
    stopped: &[usize],
    results: &mut [Vec<RoundResult>],
) -> Outcome<()> {
    restore(cluster).await?;
    cluster.kill(stopped).await?;
    let (token, ca) = cluster.credentials();
    let ca = std::fs::read_to_string(ca)?;
    let target = LoadTarget::new(vec![cluster.address(0).parse()?], Vec::new(), token, &ca);
    let load = Workload::same(&target, &format!("/v1/keys/{KEY}/encrypt"), &request());
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    for ((_, pacing, connections), rounds) in LOADS.into_iter().zip(results) {
        rounds.push(target.drive(&load, pacing, connections, duration).await);
    }
    check_leader(cluster).await?;
    Ok(cluster.kill(&members(cluster)).await?)
}

/// Prints the latencies. The first two subjects are the same, so their ratio shows the noise.
fn report_latency(names: &[&str], results: &[[Vec<RoundResult>; 3]]) -> Vec<ThresholdResult> {
    let mut is_within_noise = [true; 2];
    for (load, (load_name, ..)) in LOADS.into_iter().enumerate() {
        for (name, rounds) in names.iter().zip(results) {
            let latency = Spread::of(rounds[load].iter().map(median_ms));
            println!("FIGURE {name}, {load_name}: median ms = {}", latency.format(2));
        }
        let [noise, distant, stopped] = [1, 2, 3].map(|subject| {
            let ratio = Spread::from_ratios(&results[subject][load], &results[0][load], median_ms);
            let name = names[subject];
            println!("FIGURE {name}, {load_name}: relative to one site = {}", ratio.format(2));
            ratio
        });
        let limit = noise.max.max(noise.min.recip());
        is_within_noise[0] &= distant.median <= limit;
        is_within_noise[1] &= stopped.median <= limit;
    }
    let mut is_pipelined = true;
    for (name, [alone, steady @ ..]) in names.iter().zip(results).skip(FIRST_DISTANT) {
        for ((load_name, ..), rounds) in LOADS[1..].iter().zip(steady) {
            let ratio = Spread::from_ratios(rounds, alone, median_ms);
            println!("FIGURE {name}, {load_name}: relative to 1 caller = {}", ratio.format(2));
            is_pipelined &= ratio.median <= 1.15;
        }
    }
    vec![
        (
            "between sites, a steady load takes at most 1.15 times as long as one caller",
            is_pipelined,
        ),
        ("a distant standby adds no more latency than the noise", is_within_noise[0]),
        ("a stopped standby adds no more latency than the noise", is_within_noise[1]),
    ]
}

#[derive(Clone, Copy)]
enum SiteLoss {
    Killed,
    Silent,
    /// The other site lags behind the arbiter, which must therefore lead first.
    SilentAfterLag,
}

async fn measure_losses(cluster: &Cluster, rounds: usize) -> Outcome<ThresholdResult> {
    let mut losses = [
        ("killed", SiteLoss::Killed, Vec::new()),
        ("silent", SiteLoss::Silent, Vec::new()),
        ("silent while the other site lags", SiteLoss::SilentAfterLag, Vec::new()),
    ];
    for round in 1..=rounds {
        eprintln!("site loss: round {round} of {rounds}");
        for (_, loss, seconds) in &mut losses {
            seconds.push(lose_site(cluster, *loss).await?.as_secs_f64());
        }
    }
    let mut is_met = true;
    for (name, _, seconds) in losses {
        let time = Spread::of(seconds);
        println!("FIGURE leader's site {name}: s until encryption resumes = {}", time.format(2));
        is_met &= time.median <= 3.0;
    }
    Ok(("encryption resumes within 3 s of each kind of site loss", is_met))
}

/// Returns the time from the loss of the leader's site until the other site encrypts.
async fn lose_site(cluster: &Cluster, loss: SiteLoss) -> Outcome<Duration> {
    restore(cluster).await?;
    let terms = cluster.arbiter_terms().await.ok_or("the arbiter does not report its terms")?;
    let has_lag = matches!(loss, SiteLoss::SilentAfterLag);
    if has_lag {
        cluster.set_network_faults(&links_between(LEADER_SITE, OTHER_SITE, Link::BLACK_HOLE));
        let cut_at = Instant::now();
        while cut_at.elapsed() < LAG {
            cluster.client.pinned(0).encrypt(KEY, &request()).await?;
        }
    }
    check_leader(cluster).await?;
    let lost_at = Instant::now();
    match loss {
        SiteLoss::Killed => cluster.kill(LEADER_SITE).await?,
        SiteLoss::Silent | SiteLoss::SilentAfterLag => {
            cluster.set_network_faults(&links_between(
                LEADER_SITE,
                &members(cluster),
                Link::BLACK_HOLE,
            ));
        }
    }
    let resumed = timeout(TIME_LIMIT, await_encryption(cluster)).await;
    resumed.map_err(|_| "encryption does not resume")?;
    let elapsed = lost_at.elapsed();
    if has_lag && cluster.arbiter_terms().await <= Some(terms) {
        return Err("the other site lagged, but the arbiter did not lead".into());
    }
    Ok(elapsed)
}

/// Keeps sending new requests to the surviving site until one succeeds.
async fn await_encryption(cluster: &Cluster) {
    let mut requests = JoinSet::new();
    let mut ticks = interval(PROBE_INTERVAL);
    let mut nodes = OTHER_SITE.iter().cycle();
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let client = cluster.client.pinned(*nodes.next().expect("a cycle does not end"));
                requests.spawn(async move { client.encrypt(KEY, &request()).await.is_ok() });
            }
            Some(Ok(true)) = requests.join_next() => return,
        }
    }
}
