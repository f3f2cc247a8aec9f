//! Downloads a snapshot from a peer when the state is lost and all local snapshots end before the
//! log begins.
//!
//! A snapshot holds only committed entries, so it is safe to use before Raft starts. The node pulls
//! it in chunks at its own pace, resumes after a broken connection, and verifies the file before
//! use.

use std::io::{self, Write};
use std::time::Duration;

use model_types::NodeLabel;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep};
use transport::CallError;

use crate::consensus::messages::RaftMessage;
use crate::consensus::messages::{SnapshotOffer, SnapshotPart};
use crate::recovery::peer_client::{KnownPeer, RecoveryClient};
use crate::snapshots::{SnapshotDirectory, SnapshotFile, processing_time_max};
use crate::storage::files::FileWriter;
use crate::types::index_of;

/// How long to keep asking peers for a snapshot. They may still be starting up themselves.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const OFFER_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Long enough for a slow link. The connection's idle timeout detects a stalled one much earlier.
const PART_TIMEOUT: Duration = Duration::from_mins(2);
/// The maximum number of consecutive retries for one snapshot chunk.
const RETRIES_MAX: u32 = 10;

/// An error from fetching a snapshot from a peer.
#[derive(Debug, Error)]
pub(crate) enum FetchError {
    #[error("no download from another member was attempted")]
    NotAttempted,
    #[error("this node knows no other member")]
    NoMember,
    #[error("no other member offered a recent enough snapshot")]
    NoRecentSnapshot,
    #[error("the snapshot of {node} could not be fetched: {source}")]
    Download { node: NodeLabel, source: DownloadError },
    #[error("the fetched snapshot could not be stored: {0}")]
    StoreFailed(io::Error),
}

#[derive(Debug, Error)]
pub(crate) enum DownloadError {
    #[error("the file is truncated")]
    Truncated,
    #[error("the file does not match the offered snapshot")]
    MetadataMismatch,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) struct SnapshotFetcher {
    pub(crate) client: RecoveryClient,
    /// The runtime that runs the download and keeps the connections it opens.
    pub(crate) runtime: Handle,
}

impl SnapshotFetcher {
    /// Downloads a snapshot that includes log entry `index` into the snapshot directory. Blocks the
    /// calling thread.
    pub(crate) fn fetch(
        &self,
        snapshots: &SnapshotDirectory,
        index: u64,
    ) -> Result<(), FetchError> {
        let snapshot_file =
            self.runtime.block_on(self.fetch_from(&self.client.known_peers(), snapshots, index))?;
        snapshots.add(&snapshot_file).map(drop).map_err(FetchError::StoreFailed)
    }

    /// Downloads a snapshot that includes log entry `index` into a temporary file, and verifies it.
    pub(crate) async fn fetch_from(
        &self,
        peers: &[KnownPeer],
        snapshots: &SnapshotDirectory,
        index: u64,
    ) -> Result<SnapshotFile, FetchError> {
        let started = Instant::now();
        let mut build_time = Duration::ZERO;
        if peers.is_empty() {
            return Err(FetchError::NoMember);
        }
        let mut last_error = FetchError::NoRecentSnapshot;
        while started.elapsed() < FETCH_TIMEOUT + build_time {
            build_time = Duration::ZERO;
            for (peer, offer) in self.offers(peers).await {
                if index_of(offer.meta.last_log_id.as_ref()) < index {
                    // The request has made the peer start a newer snapshot.
                    build_time = build_time.max(processing_time_max(offer.bytes));
                    continue;
                }
                let node = self.client.addresses.label(peer.node);
                let index = index_of(offer.meta.last_log_id.as_ref());
                tracing::info!(node = %node.id, name = node.name, index, bytes = offer.bytes, "fetching a snapshot");
                match self.download(&peer, &offer, snapshots).await {
                    Ok(snapshot_file) => return Ok(snapshot_file),
                    Err(source) => {
                        tracing::warn!(node = %node.id, name = node.name, error = %source, "failed to fetch a snapshot");
                        last_error = FetchError::Download { node, source };
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err(last_error)
    }

    /// Asks the peers for their snapshots, and returns the offers, newest first.
    async fn offers(&self, peers: &[KnownPeer]) -> Vec<(KnownPeer, SnapshotOffer)> {
        let mut requests = JoinSet::new();
        for peer in peers.iter().cloned() {
            let peers = self.client.clone();
            requests.spawn(async move {
                let offer: Option<SnapshotOffer> =
                    peers.query(&peer, &RaftMessage::SnapshotOffer, OFFER_TIMEOUT).await.ok()?;
                Some((peer, offer?))
            });
        }
        let mut offers: Vec<_> = requests.join_all().await.into_iter().flatten().collect();
        let last_index = |offer: &SnapshotOffer| index_of(offer.meta.last_log_id.as_ref());
        offers.sort_by_key(|(_, offer)| std::cmp::Reverse(last_index(offer)));
        offers
    }

    async fn download(
        &self,
        peer: &KnownPeer,
        offer: &SnapshotOffer,
        snapshots: &SnapshotDirectory,
    ) -> Result<SnapshotFile, DownloadError> {
        let temporary = snapshots.temporary_path();
        let fetched = async {
            let mut file = FileWriter::create(snapshots.disk(), &temporary)?;
            let mut offset = 0;
            let mut retries = 0;
            while offset < offer.bytes {
                let part = RaftMessage::SnapshotPart(SnapshotPart {
                    snapshot: offer.meta.last_log_id,
                    offset,
                });
                match self.client.call(peer, &part, PART_TIMEOUT).await {
                    Ok(bytes) if bytes.is_empty() => return Err(DownloadError::Truncated),
                    Ok(bytes) => {
                        file.write_all(&bytes)?;
                        offset += bytes.len() as u64;
                        retries = 0;
                    }
                    Err(error @ CallError::Rejected(_)) => return Err(error.into()),
                    Err(error) if retries == RETRIES_MAX => return Err(error.into()),
                    Err(_) => {
                        retries += 1;
                        sleep(RETRY_INTERVAL).await;
                    }
                }
            }
            let snapshot_file =
                block_in_place(|| file.finish().and_then(|()| snapshots.verify(&temporary)))?;
            if snapshot_file.meta != offer.meta {
                return Err(DownloadError::MetadataMismatch);
            }
            Ok(snapshot_file)
        };
        let fetched = fetched.await;
        if fetched.is_err() {
            let _ = snapshots.disk().remove(&temporary);
        }
        fetched
    }
}
