//! Reads the whole audit log as tlog-tiles entry bundles, which are far cheaper to serve and to
//! parse than pages of JSON.

use std::time::Duration;

use client::Client;
use futures_util::{StreamExt, stream};
use merkle_log::{Leaf, Tile, bundle};
use tokio::time::{Instant, sleep};

const PARALLEL_REQUESTS: usize = 8;
const RETRY_DELAY: Duration = Duration::from_millis(100);
const RETRY_DURATION: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(super) enum DownloadError {
    #[error("the audit log could not be read: {0}")]
    Request(#[from] client::Error),
    #[error("the audit records before index {0} have been pruned")]
    Pruned(u64),
    #[error("audit log tile {0} is malformed")]
    Malformed(Tile),
}

/// Visits the records in order, from index 0. Reading the log appends to it, so this stops at the
/// size that the log had at the start.
pub(super) async fn each_record(
    client: &Client,
    last_receipt: Option<u64>,
    mut visit: impl FnMut(&Leaf),
    progress: impl Fn(u64, u64),
) -> Result<(), DownloadError> {
    let is_current = |status: &wire::AuditStatus| last_receipt < Some(status.size);
    let status = retry(client, |node| async move { node.audit().await }, is_current).await?;
    if status.minimum > 0 {
        return Err(DownloadError::Pruned(status.minimum));
    }
    let download = |tile: Tile| async move {
        let request = |node: Client| async move { node.audit_tile(&tile.to_string()).await };
        (tile, retry(client, request, |_| true).await)
    };
    let mut downloads = stream::iter(Tile::covering(None, 0..status.size))
        .map(download)
        .buffered(PARALLEL_REQUESTS);
    while let Some((tile, bytes)) = downloads.next().await {
        let leaves: Result<Vec<_>, _> = bundle::leaves(&bytes?).map(Leaf::parse).collect();
        let leaves = leaves.ok().filter(|leaves| leaves.len() as u64 == tile.width);
        leaves.ok_or(DownloadError::Malformed(tile))?.iter().for_each(&mut visit);
        progress(tile.leaves().end, status.size);
    }
    Ok(())
}

/// Repeats a request until its response is acceptable or time runs out, and returns the last
/// result. It tries the nodes in turn, because a node's copy of the log can lag or have gaps.
async fn retry<T, F: Future<Output = Result<T, client::Error>>>(
    client: &Client,
    request: impl Fn(Client) -> F,
    is_acceptable: impl Fn(&T) -> bool,
) -> Result<T, client::Error> {
    let deadline = Instant::now() + RETRY_DURATION;
    let mut result = request(client.clone()).await;
    for node in (0..client.addresses().len()).cycle() {
        if result.as_ref().is_ok_and(&is_acceptable) || Instant::now() >= deadline {
            break;
        }
        sleep(RETRY_DELAY).await;
        result = request(client.starting_at(node)).await;
    }
    result
}
