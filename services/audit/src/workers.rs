//! Runs one task per sink and per witness, so that a slow destination does not delay the others.

use std::sync::Arc;
use std::time::Duration;

use outbound::Undelivered;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::metrics::{SINKS_FAILING, WITNESSES_FAILING};
use crate::peer_protocol::{Failures, Outside};
use crate::service::{Ledger, Shared, lock};

/// How often a worker checks for something to send. After each failure the delay doubles, up to
/// `PAUSE_MAX`.
pub(crate) const LOOK: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_mins(5);

/// A set of tasks keyed by their configuration. A task is stopped when its configuration changes or
/// is removed.
pub(crate) struct Workers<T>(Vec<(T, JoinSet<()>)>);

impl<T: PartialEq> Workers<T> {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) async fn keep<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        wanted: Vec<(T, F)>,
    ) {
        let is_over = |(known, _): &mut (T, _)| wanted.iter().all(|(it, _)| it != known);
        for (_, mut task) in self.0.extract_if(.., is_over).collect::<Vec<_>>() {
            task.shutdown().await;
        }
        for (new, work) in wanted {
            if self.0.iter().all(|(known, _)| *known != new) {
                self.0.push((new, [work].into_iter().collect()));
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Here(#[from] pipeline::Error),
    #[error(transparent)]
    There(#[from] Undelivered),
    #[error("its response has no valid cosignature for the configured `vkey`")]
    Unsigned,
}

/// Tracks one worker's retry backoff, and publishes its latest failure until the worker stops.
pub(crate) struct Attempts {
    shared: Arc<Shared>,
    to: Outside,
    pause: Duration,
}

impl Attempts {
    pub(crate) fn new(ledger: &Ledger, to: Outside) -> Self {
        Self { shared: Arc::clone(&ledger.shared), to, pause: LOOK }
    }

    pub(crate) fn succeeded(&mut self) {
        if self.pause > LOOK {
            self.pause = LOOK;
            self.show(|all| all.remove(&self.to));
            tracing::info!(to = ?self.to, "audit log delivery has recovered");
        }
    }

    /// Records the failure and sleeps until the next attempt is due.
    pub(crate) async fn failed(&mut self, why: Failure) {
        if self.show(|all| all.insert(self.to.clone(), why.to_string())).is_none() {
            tracing::warn!(to = ?self.to, %why, "audit log delivery failed and will be retried");
        }
        self.pause = (2 * self.pause).min(PAUSE_MAX);
        let asked = if let Failure::There(Undelivered::Refused { retry_after, .. }) = why {
            retry_after
        } else {
            None
        };
        sleep(asked.unwrap_or_default().clamp(self.pause, RETRY_AFTER_MAX)).await;
    }

    fn show<T>(&self, change: impl FnOnce(&mut Failures) -> T) -> T {
        let mut all = lock(&self.shared.failures);
        let before = change(&mut all);
        let sinks = all.keys().filter(|it| matches!(it, Outside::Sink(_))).count();
        SINKS_FAILING.set(sinks);
        WITNESSES_FAILING.set(all.len() - sinks);
        before
    }
}

impl Drop for Attempts {
    fn drop(&mut self) {
        self.show(|all| all.remove(&self.to));
    }
}
