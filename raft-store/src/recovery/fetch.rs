//! Fetches a snapshot from a peer, for a node whose state is lost and whose snapshots do not reach
//! its log.
//!
//! A member's snapshot holds committed entries only, so a node may use it before it takes part. The
//! node asks for it in parts: it sets the pace itself, and resumes where a connection broke. The
//! file is verified before it is used.

use std::io::{self, Write};
use std::time::Duration;

use model_types::NodeId;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep};
use transport::CallError;

use crate::files::Writer;
use crate::messages::Message;
use crate::messages::{Offer, Part};
use crate::recovery::others::{OtherMember, OtherMembers};
use crate::snapshots::{SnapshotDirectory, SnapshotFile};
use crate::types::index_of;

/// How long the node keeps asking before it gives up: the other members may be starting as well.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const OFFER_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const PART_TIMEOUT: Duration = Duration::from_secs(10);
/// How often in a row one part is requested again.
const RETRIES_MAX: u32 = 10;

/// Why there is no snapshot from another member.
#[derive(Debug, Error)]
pub(crate) enum FetchError {
    #[error("no other member was asked")]
    NotAsked,
    #[error("no other member is known here")]
    NoMember,
    #[error("no other member has one that does")]
    NoneReaches,
    #[error("the one of node {node} could not be fetched: {source}")]
    Download { node: NodeId, source: DownloadError },
    #[error("the one that was fetched could not be kept: {0}")]
    NotKept(io::Error),
}

#[derive(Debug, Error)]
pub(crate) enum DownloadError {
    #[error("it ends early")]
    Short,
    #[error("it is not what was offered")]
    Other,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) struct Fetcher {
    pub(crate) others: OtherMembers,
    /// The connections opened here stay on this runtime.
    pub(crate) runtime: Handle,
}

impl Fetcher {
    /// Puts a snapshot that reaches `index` into the directory, or says why there is none. Blocks.
    pub(crate) fn fetch(
        &self,
        snapshots: &SnapshotDirectory,
        index: u64,
    ) -> Result<(), FetchError> {
        let found =
            self.runtime.block_on(self.fetch_from(&self.others.known(), snapshots, index))?;
        snapshots.add(&found).map(drop).map_err(FetchError::NotKept)
    }

    /// A verified snapshot that reaches `index`, in a temporary file.
    pub(crate) async fn fetch_from(
        &self,
        others: &[OtherMember],
        snapshots: &SnapshotDirectory,
        index: u64,
    ) -> Result<SnapshotFile, FetchError> {
        let deadline = Instant::now() + FETCH_TIMEOUT;
        if others.is_empty() {
            return Err(FetchError::NoMember);
        }
        let mut why = FetchError::NoneReaches;
        while Instant::now() < deadline {
            for (other, offer) in self.offers(others, index).await {
                let (node, index) = (other.node, index_of(offer.meta.last_log_id.as_ref()));
                tracing::info!(%node, index, bytes = offer.bytes, "fetching a snapshot");
                match self.download(&other, &offer, snapshots).await {
                    Ok(found) => return Ok(found),
                    Err(source) => {
                        tracing::warn!(%node, error = %source, "a snapshot was not fetched");
                        why = FetchError::Download { node, source };
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err(why)
    }

    /// Newest first.
    async fn offers(&self, others: &[OtherMember], index: u64) -> Vec<(OtherMember, Offer)> {
        let mut asked = JoinSet::new();
        for other in others.iter().cloned() {
            let others = self.others.clone();
            asked.spawn(async move {
                let offer: Option<Offer> =
                    others.ask(&other, &Message::Offer, OFFER_TIMEOUT).await.ok()?;
                Some((other, offer?))
            });
        }
        let mut offers: Vec<_> = asked.join_all().await.into_iter().flatten().collect();
        let reach = |offer: &Offer| index_of(offer.meta.last_log_id.as_ref());
        offers.retain(|(_, offer)| reach(offer) >= index);
        offers.sort_by_key(|(_, offer)| std::cmp::Reverse(reach(offer)));
        offers
    }

    async fn download(
        &self,
        other: &OtherMember,
        offer: &Offer,
        snapshots: &SnapshotDirectory,
    ) -> Result<SnapshotFile, DownloadError> {
        let temporary = snapshots.temporary_path();
        let fetched = async {
            let mut file = Writer::create(snapshots.disk(), &temporary)?;
            let (mut offset, mut retries) = (0, 0);
            while offset < offer.bytes {
                let part = Message::Part(Part { snapshot: offer.meta.last_log_id, offset });
                match self.others.call(other, &part, PART_TIMEOUT).await {
                    Ok(bytes) if bytes.is_empty() => return Err(DownloadError::Short),
                    Ok(bytes) => {
                        file.write_all(&bytes)?;
                        offset += bytes.len() as u64;
                        retries = 0;
                    }
                    Err(error @ CallError::Refused(_)) => return Err(error.into()),
                    Err(error) if retries == RETRIES_MAX => return Err(error.into()),
                    Err(_) => {
                        retries += 1;
                        sleep(RETRY_INTERVAL).await;
                    }
                }
            }
            let found =
                block_in_place(|| file.finish().and_then(|()| snapshots.verify(&temporary)))?;
            if found.meta != offer.meta {
                return Err(DownloadError::Other);
            }
            Ok(found)
        };
        let fetched = fetched.await;
        if fetched.is_err() {
            let _ = snapshots.disk().remove(&temporary);
        }
        fetched
    }
}
