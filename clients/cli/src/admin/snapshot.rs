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
        Ok(ClusterStatus { snapshot_index: Some(_), commit_index, .. }) => commit_index,
        // An older leader reports no progress, and the caller may lack permission to read it.
        Ok(_) | Err(Error::Problem(_)) => return client.snapshot().await,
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
    let mut idle_polls = 0;
    while idle_polls < IDLE_POLLS_MAX {
        match poll(client, &bar).await {
            Some(ClusterStatus { snapshot_index: Some(index), .. }) if index >= target => {
                return Ok(Some(Snapshot { index }));
            }
            Some(ClusterStatus { snapshot_progress: Some(_), .. }) => idle_polls = 0,
            Some(_) => idle_polls += 1,
            None => break,
        }
    }
    response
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
