//! `cluster snapshot`: requests a snapshot and follows its build, which can outlive the request.

use std::time::Duration;

use client::{Client, Error};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use tokio::time::sleep;
use wire::{ClusterStatus, Snapshot};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The command gives up after this many consecutive polls that show no build.
const IDLE_POLLS_MAX: u32 = 20;

/// Returns once the leader has a snapshot with everything that was committed before this call.
pub(crate) async fn build(client: &Client) -> Result<Option<Snapshot>, Error> {
    let target = match client.cluster().await {
        Ok(status) => status.commit_index,
        // The caller may lack permission to read the progress.
        Err(Error::Problem(_)) => return client.snapshot().await,
        Err(error) => return Err(error),
    };
    let style = ProgressStyle::with_template("{bar:32} {pos}/{len} records {eta}");
    let style = style.expect("the template is well-formed");
    let bar = ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear);
    let show_progress = async {
        loop {
            poll(client, &bar).await;
        }
    };
    let response = tokio::select! {
        response = client.snapshot() => response,
        never = show_progress => never,
    };
    if !response.as_ref().is_err_and(|error| !error.is_definite()) {
        return response;
    }
    wait_for_build(target, || poll(client, &bar)).await.map_or(response, |built| Ok(Some(built)))
}

/// Polls until a snapshot includes log entry `target`. Returns `None` if a poll fails or the leader
/// builds no snapshot.
async fn wait_for_build<F: Future<Output = Option<ClusterStatus>>>(
    target: u64,
    mut poll: impl FnMut() -> F,
) -> Option<Snapshot> {
    let mut idle_polls = 0;
    while idle_polls < IDLE_POLLS_MAX {
        let status = poll().await?;
        if let Some(index) = status.snapshot_index.filter(|index| *index >= target) {
            return Some(Snapshot { index });
        }
        idle_polls = if status.snapshot_progress.is_some() { 0 } else { idle_polls + 1 };
    }
    None
}

/// Waits, reads the cluster's status, and updates the progress bar.
async fn poll(client: &Client, bar: &ProgressBar) -> Option<ClusterStatus> {
    sleep(POLL_INTERVAL).await;
    let status = client.cluster().await.ok()?;
    if let Some(progress) = status.snapshot_progress {
        bar.set_length(progress.records);
        bar.set_position(progress.records_written);
    }
    Some(status)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use wire::SnapshotProgress;

    use super::*;
    use crate::testing::cluster;

    #[tokio::test]
    async fn waits_while_a_build_runs_and_gives_up_without_one() {
        let idle = |index| ClusterStatus { snapshot_index: Some(index), ..cluster() };
        let snapshot_progress = Some(SnapshotProgress { records_written: 1, records: 2 });
        let building = |index| ClusterStatus { snapshot_progress, ..idle(index) };
        let limit = IDLE_POLLS_MAX as usize;
        // Each status is returned by the given number of polls. Any further poll fails.
        let table = [
            (vec![(building(0), 10 * limit), (idle(40), 1)], Some(40)),
            // An earlier build ends first, and does not include the target.
            (
                vec![(idle(0), limit - 1), (building(0), 1), (idle(39), limit - 1), (idle(45), 1)],
                Some(45),
            ),
            (vec![(idle(39), limit), (idle(40), 1)], None),
            (vec![(building(0), 3)], None),
        ];
        for (case, (polls, expected)) in table.into_iter().enumerate() {
            let mut polls = polls.into_iter().flat_map(|(status, count)| vec![status; count]);
            let built = wait_for_build(40, || ready(polls.next())).await;
            assert_eq!(built.map(|snapshot| snapshot.index), expected, "case {case}");
        }
    }
}
