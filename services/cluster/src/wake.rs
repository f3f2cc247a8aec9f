//! Wakes the KEK reconciler when the state changes, so that it need not wait for its next poll.

use std::sync::Arc;

use model::{Change, ClusterChange, KekChange, Receipt};
use pipeline::Subscriber;
use tokio::sync::Notify;

/// A handle that wakes the KEK reconciler. All clones wake the same task.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReconcilerWaker(Arc<Notify>);

impl ReconcilerWaker {
    pub(crate) fn notify(&self) {
        self.0.notify_one();
    }

    pub(crate) async fn notified(&self) {
        self.0.notified().await;
    }
}

impl Subscriber for ReconcilerWaker {
    fn applied(&self, change: &Change, _: &Receipt) {
        let work = match change {
            Change::Member(_) | Change::Join(_) | Change::Kit(_) | Change::Exposure(_) => true,
            Change::Cluster(change) => !matches!(change, ClusterChange::Tick(_)),
            // Wake the KEK background task for every KEK change except rewrapped keys. The task
            // commits those itself, and they are frequent.
            Change::Kek(change) => !matches!(change, KekChange::Rewrap(_)),
            Change::Key(_)
            | Change::Audit(_)
            | Change::Use(_)
            | Change::Sink(_)
            | Change::Witness(_)
            | Change::Backup(_)
            | Change::Ca(_)
            | Change::CaAccess(_)
            | Change::Acme(_)
            | Change::Access(_)
            | Change::Namespace(_)
            | Change::Policy(_)
            | Change::Issuer(_)
            | Change::Approval(_)
            | Change::ClusterCa(_)
            | Change::Succession(_) => false,
        };
        if work {
            self.notify();
        }
    }

    fn replaced(&self) {
        self.notify();
    }
}
