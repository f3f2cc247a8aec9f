//! Destroys every voter under load, and recovers the cluster from a standby that lags.
//!
//! This loses acknowledged changes, which the other checks forbid. It therefore follows them, with
//! a workload and a history of its own.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::cluster::Cluster;
use super::poller::Poller;
use super::state::RunState;
use super::{RECOVERY_TIMEOUT, RunError};
use crate::checks::standby::{self, KEYS_MIN, KeyAfterRecovery, ReportedLag};
use crate::checks::{Check, CheckResult};
use crate::history::{Nanos, Recorder};
use crate::proxy::{Link, links_between};
use crate::random::Random;
use crate::scenario::RegionLoss;
use crate::workload::{Caller, Value};

const WRITERS: u32 = 4;
/// The pause of a writer before each key, which bounds the number of keys to read back.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// How long the standby still keeps up once there are enough keys. The reported lag exceeds the
/// real one, because it is rounded up and includes the time for which the status waits.
const REPLICATION_TIME: Duration = Duration::from_secs(4);

pub(super) async fn check(run: &RunState, loss: RegionLoss, seed: u64) -> CheckResult {
    let result = run.stop.run_until_cancelled(lose_and_recover(run, loss, seed)).await;
    match result {
        Some(Ok(result)) => result,
        Some(Err(error)) => CheckResult::inconclusive(Check::Standby, error.to_string()),
        None => CheckResult::inconclusive(Check::Standby, "the run stopped early".into()),
    }
}

async fn lose_and_recover(
    run: &RunState,
    loss: RegionLoss,
    seed: u64,
) -> Result<CheckResult, RunError> {
    let cluster = &run.cluster;
    let standby = cluster.shape.standby_indexes().start;
    let recorder = Arc::new(Recorder::default());
    let stop = CancellationToken::new();
    let writers = (0..WRITERS).map(|number| create_keys(cluster, number, &recorder, &stop));
    let destruction = async {
        let _stop_writers = stop.drop_guard_ref();
        destroy_voters(run, standby, loss.lag.pick(&mut Random::new(seed)), &recorder).await
    };
    let (keys, lag) = tokio::join!(join_all(writers), destruction);
    let lag = lag?;

    run.print(&format!("recovering from {}", cluster.nodes[standby].name));
    let caller = Caller::new(cluster, WRITERS, recorder, seed);
    if let Err(error) = recover(cluster, standby, &caller).await {
        let violations = vec![error.to_string().into()];
        return Ok(CheckResult::new(Check::Standby, "the recovery failed".into(), violations));
    }
    let mut results = Vec::new();
    for (acknowledged_at, value) in keys.into_iter().flatten() {
        let decryption = caller.decrypt(standby, &value).await;
        results.push(KeyAfterRecovery { name: value.key, acknowledged_at, decryption });
    }
    Ok(standby::check(lag, &results))
}

/// Creates keys through a voter. Returns a ciphertext of each, and when it was acknowledged.
async fn create_keys(
    cluster: &Cluster,
    number: u32,
    recorder: &Arc<Recorder>,
    stop: &CancellationToken,
) -> Vec<(Nanos, Value)> {
    let mut caller = Caller::new(cluster, number, Arc::clone(recorder), 0);
    let node = number as usize % cluster.shape.nodes;
    let mut keys = Vec::new();
    let mut unused_key = None;
    while stop.run_until_cancelled(sleep(WRITE_INTERVAL)).await.is_some() {
        let name = format!("region-{number}-{}", recorder.now());
        if unused_key.is_none() && caller.create(node, &name).await.is_ok() {
            unused_key = Some((recorder.now(), name));
        }
        if let Some((acknowledged_at, name)) = &unused_key
            && let (_, Some(value)) = caller.encrypt(node, name, 64).await
        {
            keys.push((*acknowledged_at, value));
            unused_key = None;
        }
    }
    keys
}

/// Stalls the standby's links, reads its lag, and then kills the voters and deletes their files.
async fn destroy_voters(
    run: &RunState,
    standby: usize,
    stall: Duration,
    recorder: &Recorder,
) -> Result<ReportedLag, RunError> {
    let cluster = &run.cluster;
    let name = &cluster.nodes[standby].name;
    run.print("creating keys before the loss of the region");
    let poller = Poller::new(RECOVERY_TIMEOUT);
    while recorder.counts().total < 2 * KEYS_MIN {
        poller.retry("too few keys were created").await?;
    }
    sleep(REPLICATION_TIME).await;
    let all: Vec<_> = (0..cluster.nodes.len()).collect();
    cluster.set_network_faults(&links_between(&[standby], &all, Link::BLACK_HOLE));
    sleep(stall).await;

    let requested_at = recorder.now();
    let status = cluster.client.pinned(0).cluster().await?;
    // The standby is killed too, because `recover` needs it stopped. Only its disk counts.
    cluster.kill(&all).await?;
    for node in &cluster.nodes[..cluster.shape.nodes] {
        if node.file_system.is_none() {
            fs::remove_dir_all(node.config.parent().expect("a file has a folder"))?;
        }
    }
    let member = status.nodes.iter().find(|member| member.name == *name);
    let seconds = member.and_then(|member| member.behind_seconds);
    let seconds = seconds
        .ok_or_else(|| RunError::Unsupported(format!("the status has no lag for {name}")))?;
    run.print(&format!("destroyed the voters while {name} was {seconds} s behind"));
    Ok(ReportedLag { requested_at, seconds })
}

/// Makes the standby a cluster of its own, and waits until that creates a key.
async fn recover(cluster: &Cluster, standby: usize, caller: &Caller) -> Result<(), RunError> {
    let voters = (0..cluster.shape.nodes).chain(cluster.shape.arbiter_index());
    let names: Vec<_> = voters.map(|voter| &*cluster.nodes[voter].name).collect();
    let gone = format!("--i-know-that-these-nodes-are-gone={}", names.join(","));
    let key = format!("--operator-key={}", cluster.description.operator_key.display());
    cluster.run_cli(standby, &["recover", &key, &gone]).await?;
    cluster.start_node(standby)?;
    let poller = Poller::new(RECOVERY_TIMEOUT);
    let mut attempt = 0;
    loop {
        let outcome = caller.create(standby, &format!("recovered-{attempt}")).await;
        if outcome.is_ok() {
            return Ok(());
        }
        poller.retry(format!("creating a key gives `{outcome}`")).await?;
        attempt += 1;
    }
}
