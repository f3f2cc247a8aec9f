//! Publishes the metrics for a missing recovery kit, expiring credentials and waiting approvals.
//!
//! Only the leader publishes them, because a partitioned node would keep exporting stale values.

use std::sync::Arc;

use model::{Records, StateReadError, view};
use model_types::{ApprovalId, LongWait, Time};
use pipeline::Error;

use super::Doctor;
use crate::kek::kit_summaries;
use crate::metrics::{
    APPROVALS_OLDEST, APPROVALS_WAITING, CAS_EXPIRING, CREDENTIALS_EXPIRING, CRLS_EXPIRING,
    RECOVERY_KITS,
};

const PUBLISH_INTERVAL: LongWait = LongWait::from_secs(5);

impl Doctor {
    pub(crate) async fn publish_metrics(self: Arc<Self>) {
        let mut leader = self.handles.local.watch_leader();
        loop {
            if !self.handles.local.is_leader() {
                for gauge in [
                    &RECOVERY_KITS,
                    &CAS_EXPIRING,
                    &CRLS_EXPIRING,
                    &CREDENTIALS_EXPIRING,
                    &APPROVALS_WAITING,
                    &APPROVALS_OLDEST,
                ] {
                    gauge.remove(&[]);
                }
            } else if let Err(error) = self.publish().await {
                tracing::debug!(%error, "cannot count kits, credentials and approvals; will retry");
            }
            tokio::select! {
                Ok(()) = leader.changed() => {}
                () = tokio::time::sleep(PUBLISH_INTERVAL.duration()) => {}
            }
        }
    }

    async fn publish(&self) -> Result<(), Error> {
        let local = &self.handles.local;
        let (kits, escrow) = local.read(|view| {
            let active = pipeline::active_epoch(view)?.epoch;
            Ok::<_, Error>((view::kits(view)?, view::escrow(view, active)?))
        })?;
        let kits = kit_summaries(&self.roster.pinned(), &kits, &escrow);
        RECOVERY_KITS.of(&[]).set(kits.iter().filter(|kit| kit.escrowed).count());

        let now = local.now();
        let mut waiting = Vec::new();
        for id in local.read(|view| view::current_approvals(view))? {
            waiting.extend(local.read(|view| waiting_since(view, id, now))?);
            tokio::task::yield_now().await;
        }
        APPROVALS_WAITING.of(&[]).set(waiting.len());
        let oldest = waiting.into_iter().min().unwrap_or(now);
        APPROVALS_OLDEST.of(&[]).set(now.0.saturating_sub(oldest.0) / 1000);

        CAS_EXPIRING
            .of(&[])
            .set(local.read(|view| super::authorities::expiring_cas(view, now))?.len());
        CRLS_EXPIRING.of(&[]).set(local.read(|view| super::authorities::expiring_crls(view, now))?);
        let expiring = self.expiries.list().await?;
        CREDENTIALS_EXPIRING.of(&[]).set(expiring.iter().map(|group| group.count).sum::<usize>());
        Ok(())
    }
}

/// Returns the time of a request that needs more approvals and can still be executed.
fn waiting_since(
    records: &dyn Records,
    id: ApprovalId,
    now: Time,
) -> Result<Option<Time>, StateReadError> {
    let Some(approval) = view::approval(records, id)? else { return Ok(None) };
    let is_waiting = approval.is_open(now)
        && view::approval_votes(records, id)?.len() < usize::from(approval.request.needed)
        && approval.has_unchanged_targets(records)?;
    Ok(is_waiting.then_some(approval.request.created_at))
}
