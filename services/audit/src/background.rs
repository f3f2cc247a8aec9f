//! The audit service's background tasks, and its handler for requests from other members.

use std::time::Duration;

use audit_search::SegmentSummary;
use model::Tally;
use model_types::NodeId;
use pipeline::{Error, next_poll};
use tokio::time::Instant;
use transport::{BoxFuture, PeerRejection};

use crate::checkpoints::CheckpointState;
use crate::peer_protocol::{AuditPeerRequest, AuditPeerResponse};
use crate::request_counts::PendingCounts;
use crate::retention::RetentionState;
use crate::service::AuditService;
use crate::sinks::SinkPositions;

const FAST_POLL_INTERVAL: Duration = Duration::from_millis(200);
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(1);

type WarningCallback = Box<dyn Fn(Option<&str>) + Send + Sync>;

impl AuditService {
    /// Runs the background tasks until the future is dropped. Calls `warn` every second with the
    /// current warning for operators, if any.
    pub fn run_background_tasks(self, warn: WarningCallback) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let tags = async {
                while self.load_tag_key().await != Ok(true) {
                    next_poll(FAST_POLL_INTERVAL).await;
                }
            };
            let checkpoints = async {
                let mut sealing = CheckpointState::default();
                loop {
                    let signed = self.sign_checkpoint_if_due(&mut sealing).await;
                    let interval = self.checkpoint_interval().unwrap_or(FAST_POLL_INTERVAL);
                    log_and_sleep(signed, interval.min(FAST_POLL_INTERVAL)).await;
                }
            };
            let cosignatures = async {
                let mut last = Instant::now();
                loop {
                    log_and_sleep(self.gather_cosignatures(&mut last).await, FAST_POLL_INTERVAL)
                        .await;
                }
            };
            let backfill = async {
                loop {
                    next_poll(if self.backfill().await == Ok(false) {
                        FAST_POLL_INTERVAL
                    } else {
                        2 * SLOW_POLL_INTERVAL
                    })
                    .await;
                }
            };
            let retention = async {
                let mut state = RetentionState::default();
                loop {
                    log_and_sleep(
                        self.check_disk_space(&mut state).await.map(&warn),
                        Duration::ZERO,
                    )
                    .await;
                    log_and_sleep(self.gather_reports().await, Duration::ZERO).await;
                    log_and_sleep(self.prune_due().await, SLOW_POLL_INTERVAL).await;
                }
            };
            let counts = async {
                let mut pending = PendingCounts::default();
                loop {
                    log_and_sleep(self.send_counts(&mut pending).await, SLOW_POLL_INTERVAL).await;
                }
            };
            let sink_positions = SinkPositions::default();
            let positions = async {
                loop {
                    log_and_sleep(self.encrypt_stored_urls().await, Duration::ZERO).await;
                    log_and_sleep(self.save_positions(&sink_positions).await, SLOW_POLL_INTERVAL)
                        .await;
                }
            };
            let deliveries = async {
                tokio::join!(self.run_sinks(&sink_positions), positions, self.run_witnesses())
            };
            // An arbiter only keeps a copy of the log. It has no keys, callers or sinks.
            let serving = async {
                if !self.local.node().is_arbiter() {
                    tokio::join!(
                        tags,
                        checkpoints,
                        cosignatures,
                        counts,
                        self.build_summaries(),
                        deliveries
                    );
                }
            };
            tokio::join!(backfill, retention, serving);
        })
    }

    /// Background task that builds a search index for each audit log segment. It indexes records
    /// soon after they are appended, while they are still in memory and need not be read from disk
    /// and verified.
    async fn build_summaries(&self) {
        let mut next = 0;
        loop {
            let view = self.log_view.clone();
            let indexed_to = self.with_files(move |files| {
                let retained = files.retained_range();
                let segment = files.segment_of(next.max(files.retained_range().start));
                let end = Some(segment.end.min(retained.end)).filter(|end| *end > next);
                // Ignore a failure to index this audit log segment, for example because records are
                // missing. The first search that needs the index tries again.
                Ok(end.inspect(|end| {
                    drop(SegmentSummary::load(files, end - 1, view.newest_summary()));
                }))
            });
            let indexed_to = indexed_to.await.ok().flatten();
            next = indexed_to.unwrap_or(next);
            next_poll(if indexed_to.is_some() { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL })
                .await;
        }
    }

    /// Handles an audit request from another member. `request` is the message without its prefix
    /// byte.
    pub fn handle_peer_request<'a>(
        &'a self,
        from: NodeId,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Vec<u8>, PeerRejection>> {
        Box::pin(async move {
            let reply = match trust::decode(request)
                .map_err(|error| PeerRejection::Invalid(error.to_string()))?
            {
                AuditPeerRequest::Report => self.report().await.map(AuditPeerResponse::Report),
                AuditPeerRequest::Leaves(range) => self.serve_leaves(range).await,
                AuditPeerRequest::Cosign { index } if self.local.leader() == Some(from) => {
                    self.cosign(index).await
                }
                AuditPeerRequest::Cosign { .. } => Err(Error::Forbidden),
                AuditPeerRequest::Hurry { cosigned } => {
                    self.request_checkpoint(cosigned);
                    Ok(AuditPeerResponse::Done)
                }
                AuditPeerRequest::Tally(tally) => self
                    .commit_counts(Tally { node: from, ..tally })
                    .await
                    .map(|()| AuditPeerResponse::Done),
                AuditPeerRequest::Written(moves) => self
                    .save_reported_positions(from, moves)
                    .await
                    .map(|()| AuditPeerResponse::Done),
                AuditPeerRequest::RecentRequests => Ok(AuditPeerResponse::RecentRequests(
                    crate::service::lock(&self.shared.recent_requests).clone(),
                )),
                AuditPeerRequest::HurryWitnesses => {
                    self.request_witness_update().map(|()| AuditPeerResponse::Done)
                }
            };
            reply
                .map(|reply| trust::encode(&reply))
                .map_err(|error| PeerRejection::Unavailable(error.to_string()))
        })
    }
}

/// Logs a failed step and then sleeps. Debug level is enough, because persistent failures appear in
/// the audit status.
async fn log_and_sleep(step: Result<(), Error>, delay: Duration) {
    if let Err(error) = step {
        tracing::debug!(%error, "an audit background task failed and will be retried");
    }
    next_poll(delay).await;
}
