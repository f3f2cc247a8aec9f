//! Sends the leader this node's counts of requests that have no individual audit record. The leader
//! records the totals in the audit log.

use std::time::Duration;

use model::{Principal, Tally};
use pipeline::{Error, RequestCounters};
use tokio::time::Instant;

use crate::peer_protocol::AuditPeerRequest;
use crate::service::{AuditService, commit_deadline};

const UNAUTHENTICATED_REPORT_INTERVAL: Duration = Duration::from_secs(10);
const TEXT_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct PendingCounts {
    /// The request counts that are being sent to the leader. They are resent unchanged until
    /// acknowledged, because an earlier attempt may already have been committed.
    tally: Option<Tally>,
    unauthenticated_sent_at: Option<Instant>,
}

impl AuditService {
    pub(crate) async fn send_counts(&self, pending: &mut PendingCounts) -> Result<(), Error> {
        if pending.tally.is_none() {
            pending.tally = self.take_counts(pending.unauthenticated_sent_at)?;
        }
        let Some((tally, leader)) = pending.tally.clone().zip(self.local.leader()) else {
            return Ok(());
        };
        if leader == self.local.node_id() {
            self.commit_counts(tally).await?;
        } else {
            self.call_peer(leader, &AuditPeerRequest::Tally(tally))
                .await
                .ok_or(Error::OutcomeUnknown)?;
        }
        if pending.tally.take().is_some_and(|sent| !sent.strangers.is_empty()) {
            pending.unauthenticated_sent_at = Some(Instant::now());
        }
        Ok(())
    }

    fn take_counts(
        &self,
        unauthenticated_sent_at: Option<Instant>,
    ) -> Result<Option<Tally>, Error> {
        let id = self.local.environment().random_id()?;
        let node = self.local.node_id();
        let counts = self.recorder.counts();
        let is_due =
            unauthenticated_sent_at.is_none_or(|at| at.elapsed() > UNAUTHENTICATED_REPORT_INTERVAL);
        let unauthenticated = if is_due { counts.take_unauthenticated() } else { Vec::new() };
        let callers = counts.take_callers(self.local.now());
        Ok((unauthenticated.len() + callers.len() > 0).then_some(Tally {
            id,
            node,
            strangers: unauthenticated,
            callers,
        }))
    }

    pub(crate) async fn commit_counts(&self, tally: Tally) -> Result<(), Error> {
        let is_bounded =
            tally.strangers.len().max(tally.callers.len()) <= RequestCounters::REPORT_SIZE_MAX
                && tally.strangers.iter().all(|(from, _)| from.len() <= TEXT_MAX)
                && tally.callers.iter().all(|it| {
                    it.reason.len() <= TEXT_MAX && it.by.to_string().len() <= Principal::MAX
                });
        if !is_bounded || self.is_rate_limited(tally.node, "counts") {
            return Err(Error::Invalid("too many counts".into()));
        }
        self.system.commit(tally, commit_deadline()).await
    }
}
