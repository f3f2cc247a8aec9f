//! Has the reconciler look at the state at once, and not at its next turn.

use std::sync::Arc;

use model::{Change, ClusterChange, KekChange, Receipt};
use pipeline::Subscriber;
use tokio::sync::Notify;

/// Clones wake the same loop.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wake(Arc<Notify>);

impl Wake {
    pub(crate) fn call(&self) {
        self.0.notify_one();
    }

    pub(crate) async fn called(&self) {
        self.0.notified().await;
    }
}

impl Subscriber for Wake {
    fn applied(&self, change: &Change, _: &Receipt) {
        let work = match change {
            Change::Member(_) | Change::Join(_) | Change::Kit(_) | Change::Exposure(_) => true,
            Change::Cluster(change) => !matches!(change, ClusterChange::Tick(_)),
            // Blobs are re-wrapped in many small changes, by the one who is awake.
            Change::Kek(change) => !matches!(change, KekChange::Rewrap(_)),
            Change::Key(_)
            | Change::Audit(_)
            | Change::Use(_)
            | Change::Sink(_)
            | Change::Witness(_)
            | Change::Access(_)
            | Change::Namespace(_)
            | Change::Policy(_)
            | Change::Issuer(_)
            | Change::Authority(_)
            | Change::Succession(_) => false,
        };
        if work {
            self.call();
        }
    }

    fn replaced(&self) {
        self.call();
    }
}
