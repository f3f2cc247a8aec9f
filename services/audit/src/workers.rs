//! One task for each sink and each witness, so that none waits for another.

use std::sync::Arc;
use std::time::Duration;

use outbound::Undelivered;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::ledger::{Ledger, Shared, lock};
use crate::metrics::{SINKS_FAILING, WITNESSES_FAILING};
use crate::peer_protocol::{Failures, Outside};

/// Between two looks for something to send. After failures it doubles, up to the second.
pub(crate) const LOOK: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);
const RETRY_AFTER_MAX: Duration = Duration::from_mins(5);

/// Each task works for one description, and ends when that is wanted no more.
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
    #[error("its answer has no valid cosignature of its `vkey`")]
    Unsigned,
}

/// Shows how the attempts of one worker go, for as long as it lives, and paces them.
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
            tracing::info!(to = ?self.to, "the audit log is delivered again");
        }
    }

    /// Returns when it is time for the next attempt.
    pub(crate) async fn failed(&mut self, why: Failure) {
        if self.show(|all| all.insert(self.to.clone(), why.to_string())).is_none() {
            tracing::warn!(to = ?self.to, %why, "the audit log is not delivered");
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
