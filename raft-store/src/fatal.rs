//! Signals a fatal error, after which the process must stop. Only the first error is kept.

use tokio::sync::watch;

#[derive(Clone, Debug)]
pub(crate) struct FatalSignal(watch::Sender<Option<String>>);

impl FatalSignal {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(None))
    }

    pub(crate) fn raise(&self, reason: impl Into<String>) {
        let reason = reason.into();
        self.0.send_if_modified(|first| {
            if first.is_some() {
                return false;
            }
            tracing::error!(%reason, "the replica cannot continue");
            *first = Some(reason);
            true
        });
    }

    /// Waits for a fatal error and returns its message. Returns immediately if one has already been
    /// raised.
    pub(crate) async fn raised(&self) -> String {
        let mut reasons = self.0.subscribe();
        let reason = reasons.wait_for(Option::is_some).await.map(|reason| reason.clone());
        // The sender is in `self`, so the channel cannot close.
        reason.ok().flatten().unwrap_or_default()
    }
}
