//! Publishes the metrics for a missing recovery kit, expiring credentials and keys, and waiting approvals.
//!
//! Only the leader publishes them, because a partitioned node would keep exporting stale values.

use model::{Records, StateReadError, view};
use model_types::{ApprovalId, LongWait, Time};
use pipeline::Error;
use telemetry::{DynamicVec, Gauge};

use crate::Doctor;

telemetry::metrics! {
    /// Recovery kits that can recover the active KEK. Reported only by the leader.
    RECOVERY_KITS: DynamicVec<Gauge> = "strongroom_recovery_kits";
    /// Long-lived credentials and client certificates that expire soon or expired recently, and
    /// have no replacement. Reported only by the leader.
    CREDENTIALS_EXPIRING: DynamicVec<Gauge> = "strongroom_credentials_expiring";
    /// Keys that were used in the last 30 days and expire within 30 days. Reported only by the
    /// leader.
    KEYS_EXPIRING: DynamicVec<Gauge> = "strongroom_keys_expiring";
    /// Keys and key versions that are scheduled for destruction, and for which a request failed in
    /// the last 8 days. Reported only by the leader.
    KEYS_BLOCKED: DynamicVec<Gauge> = "strongroom_keys_with_blocked_use";
    /// Raw keys whose primary version has encrypted half of the 2^32 messages that GCM allows.
    /// Reported only by the leader.
    KEYS_NEAR_LIMIT: DynamicVec<Gauge> = "strongroom_keys_near_message_limit";
    /// Enabled CAs whose certificate has expired, or expires within 90 days. Reported only by the
    /// leader.
    CAS_EXPIRING: DynamicVec<Gauge> = "strongroom_cas_expiring";
    /// Revocation lists of enabled CA keys that have expired, or expire within ten hours. Reported
    /// only by the leader.
    CRLS_EXPIRING: DynamicVec<Gauge> = "strongroom_crls_expiring";
    /// Requests that need more approvals. Reported only by the leader.
    APPROVALS_WAITING: DynamicVec<Gauge> = "strongroom_approvals_waiting";
    /// The age of the oldest request that needs more approvals, or 0. Reported only by the leader.
    APPROVALS_OLDEST: DynamicVec<Gauge> = "strongroom_approvals_oldest_age_seconds";
}

const PUBLISH_INTERVAL: LongWait = LongWait::from_secs(5);

impl Doctor {
    /// The background task that publishes the metrics.
    pub async fn publish_metrics(self) {
        let mut leader = self.local.watch_leader();
        loop {
            if !self.local.is_leader() {
                for gauge in [
                    &RECOVERY_KITS,
                    &CAS_EXPIRING,
                    &CRLS_EXPIRING,
                    &CREDENTIALS_EXPIRING,
                    &KEYS_EXPIRING,
                    &KEYS_BLOCKED,
                    &KEYS_NEAR_LIMIT,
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
        let local = &self.local;
        RECOVERY_KITS.of(&[]).set(self.kits.covering_kits()?);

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
            .set(local.read(|view| crate::authorities::expiring_cas(view, now))?.len());
        CRLS_EXPIRING.of(&[]).set(local.read(|view| crate::authorities::expiring_crls(view, now))?);
        let expiring = self.expiries.list().await?;
        CREDENTIALS_EXPIRING
            .of(&[])
            .set(expiring.groups.iter().map(|group| group.count).sum::<usize>());
        KEYS_EXPIRING.of(&[]).set(expiring.keys.len());
        KEYS_BLOCKED.of(&[]).set(local.read(|view| crate::expiry::blocked_uses(view, now))?.len());
        KEYS_NEAR_LIMIT.of(&[]).set(local.read(|view| view::keys_near_gcm_limit(view))?.len());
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
