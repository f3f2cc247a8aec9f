//! Manual pruning of the audit log. Pruning records less than 90 days old requires operator
//! signatures.

use std::time::Duration;

use merkle_log::{Hash, LeafHeader};
use model::{PruneAudit, PruneCause, view};
use model_types::Time;
use pipeline::{
    ChangeCluster, ChangeResponse, Error, OperatorConsent, ReadResponse, RequestContext,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use trust::SafeguardOverride;

use crate::retention::PROTECTED_AGE;
use crate::service::AuditService;

/// Must be shorter than a client's timeout for one node, so that the client gets the error.
const ARCHIVE_WAIT_MAX: Duration = Duration::from_secs(4);
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A request to delete the audit leaves below the index `before`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PruneRequest {
    pub before: u64,
    pub archived: Option<Hash>,
    pub consent: Option<OperatorConsent>,
}

impl AuditService {
    /// Prunes the audit log, and returns the index of the oldest retained leaf.
    pub async fn prune(
        &self,
        request: &mut RequestContext,
        prune: &PruneRequest,
    ) -> Result<ChangeResponse<u64>, Error> {
        let decision = self.requests.decide::<ChangeCluster, _>(request, |view| {
            Ok((view::is_development(view)?, view::now(view)?))
        });
        let (permit, ReadResponse { value: (is_development, log_time), .. }) = decision.await?;
        let (&PruneRequest { before, archived, ref consent }, (log, head)) = (prune, self.log()?);
        if before > head.tree.size() {
            return Err(Error::invalid_field(
                "before",
                format!(
                    "`before` is {before}, but the audit log has only {} leaves",
                    head.tree.size()
                ),
            ));
        }
        if before > log.minimum {
            // Measure the age of the audit records with the cluster's replicated clock, so that one
            // node with a wrong clock cannot make them look old enough to prune.
            if !is_development
                && self
                    .leaf_time(before - 1)
                    .await
                    .is_none_or(|at| log_time < at.plus(PROTECTED_AGE))
            {
                let operators = (self.members.operators)();
                let now = self.local.now().max(log_time);
                request.progress.signers = OperatorConsent::check(
                    consent.as_ref(),
                    &[SafeguardOverride::Prune { before, archived }],
                    &operators,
                    log.cluster,
                    now,
                )?;
            }
            self.check_backfill_complete(before).await?;
            self.await_archive(before, request.deadline).await?;
        }
        let result = self
            .requests
            .commit(request, permit, PruneAudit { before, cause: PruneCause::Asked { archived } })
            .await?;
        Ok(result.map(|()| before.max(log.minimum)))
    }

    /// Waits briefly until the audit archive has the records below `before`, if there is one that works.
    async fn await_archive(&self, before: u64, deadline: Instant) -> Result<(), Error> {
        let end = Instant::now()
            + ARCHIVE_WAIT_MAX.min(deadline.saturating_duration_since(Instant::now()) * 3 / 4);
        while self.replica.archive_progress().prunable(before) < before {
            if Instant::now() >= end {
                return Err(Error::WrongState(
                    "some of these records are not yet in the backup destination's audit archive: \
                     try again in a minute"
                        .into(),
                ));
            }
            sleep(ARCHIVE_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn leaf_time(&self, leaf: u64) -> Option<Time> {
        let bytes = self.with_files(move |files| files.leaf(leaf)).await.ok()?;
        Some(Time(LeafHeader::parse(&bytes).ok()?.at))
    }

    /// Refuses to prune the audit log while a member is still copying records with an index below
    /// `before` from its peers. Records that no member has, or that do not fit on that member's
    /// disk, do not block pruning.
    async fn check_backfill_complete(&self, before: u64) -> Result<(), Error> {
        let reports = self.reports().await?;
        let received =
            || reports.iter().filter_map(|(node, report)| Some((node, report.as_ref()?)));
        let is_available = |leaf: &u64| {
            received().any(|(_, report)| !report.missing.iter().any(|hole| hole.contains(leaf)))
        };
        for (node, report) in received() {
            let mut first_missing = report
                .missing
                .iter()
                .filter_map(|hole| (hole.start.max(report.floor)..hole.end.min(before)).next());
            if let Some(leaf) = first_missing.find(is_available) {
                let node = self.local.node_label(*node);
                return Err(Error::WrongState(format!(
                    "{node} is still fetching leaf {leaf}: try again when `audit status` shows it complete"
                ).into()));
            }
        }
        Ok(())
    }
}
