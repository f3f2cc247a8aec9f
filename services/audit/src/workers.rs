//! Runs one task per sink and per witness, so that a slow destination does not delay the others.

use std::time::Duration;

use opaque_arc::OpaqueArc;
use outbound::SendError;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::metrics::{SINKS_FAILING, WITNESSES_FAILING};
use crate::peer_protocol::{DeliveryFailures, DeliveryTarget};
use crate::service::{AuditService, AuditTaskState, lock};

/// How often a worker checks for something to send. After each failure the delay doubles, up to
/// `RETRY_DELAY_MAX`.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_mins(5);

/// A set of tasks keyed by their configuration. A task is stopped when its configuration changes or
/// is removed.
pub(crate) struct WorkerSet<T>(Vec<(T, JoinSet<()>)>);

impl<T: PartialEq> WorkerSet<T> {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) async fn reconcile<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        wanted: Vec<(T, F)>,
    ) {
        let is_obsolete = |(running, _): &mut (T, _)| wanted.iter().all(|(it, _)| it != running);
        for (_, mut task) in self.0.extract_if(.., is_obsolete).collect::<Vec<_>>() {
            task.shutdown().await;
        }
        for (new, work) in wanted {
            if self.0.iter().all(|(running, _)| *running != new) {
                self.0.push((new, [work].into_iter().collect()));
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum DeliveryError {
    #[error(transparent)]
    Local(#[from] pipeline::Error),
    #[error(transparent)]
    Remote(#[from] SendError),
    #[error("its response has no valid cosignature for the configured `vkey`")]
    Unsigned,
}

/// Tracks one worker's retry backoff, and publishes its latest failure until the worker stops.
pub(crate) struct RetryTracker {
    shared: OpaqueArc<AuditTaskState>,
    target: DeliveryTarget,
    delay: Duration,
}

impl RetryTracker {
    pub(crate) fn new(service: &AuditService, to: DeliveryTarget) -> Self {
        Self { shared: service.shared.clone(), target: to, delay: POLL_INTERVAL }
    }

    pub(crate) fn succeeded(&mut self) {
        if self.delay > POLL_INTERVAL {
            self.delay = POLL_INTERVAL;
            self.update_failures(|all| all.remove(&self.target));
            tracing::info!(to = ?self.target, "audit log delivery has recovered");
        }
    }

    /// Records the failure and sleeps until the next attempt is due.
    pub(crate) async fn failed(&mut self, why: DeliveryError) {
        if self.update_failures(|all| all.insert(self.target.clone(), why.to_string())).is_none() {
            tracing::warn!(to = ?self.target, %why, "audit log delivery failed and will be retried");
        }
        self.delay = (2 * self.delay).min(RETRY_DELAY_MAX);
        let requested_delay =
            if let DeliveryError::Remote(SendError::Refused { retry_after, .. }) = why {
                retry_after
            } else {
                None
            };
        sleep(requested_delay.unwrap_or_default().clamp(self.delay, RETRY_AFTER_MAX)).await;
    }

    fn update_failures<T>(&self, change: impl FnOnce(&mut DeliveryFailures) -> T) -> T {
        let mut all = lock(&self.shared.failures);
        let before = change(&mut all);
        let sinks = all.keys().filter(|it| matches!(it, DeliveryTarget::Sink(_))).count();
        SINKS_FAILING.set(sinks);
        WITNESSES_FAILING.set(all.len() - sinks);
        before
    }
}

impl Drop for RetryTracker {
    fn drop(&mut self) {
        self.update_failures(|all| all.remove(&self.target));
    }
}
