//! Notifies subscribers of applied changes. This happens on every node, whether or not the proposer
//! is still waiting.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use model::{Change, KeyNotification, Receipt};

/// Receives applied changes in log order, after the records are updated and before the proposer
/// gets its response. Callbacks run on the state machine's thread, so they must be fast and must
/// not block.
pub trait Subscriber: Send + Sync {
    fn applied(&self, _change: &Change, _receipt: &Receipt) {}

    /// Called after each batch of log entries with the KMS keys that it modified in any way.
    fn touched(&self, _keys: &[KeyNotification]) {}

    /// Called with the audit leaves that a batch of log entries produced and the index of the first
    /// leaf, before the batch's state changes become visible.
    fn appended(&self, _first: u64, _leaves: &[u8]) {}

    /// Called after a snapshot has replaced the state, so any record may have changed.
    fn replaced(&self);
}

#[derive(Clone, Default)]
pub(crate) struct Subscribers(Arc<RwLock<Vec<Arc<dyn Subscriber>>>>);

impl Subscribers {
    pub(crate) fn add(&self, subscriber: Arc<dyn Subscriber>) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).push(subscriber);
    }

    pub(crate) fn applied(&self, change: &Change, receipt: &Receipt) {
        self.each(|subscriber| subscriber.applied(change, receipt));
    }

    pub(crate) fn touched(&self, keys: &[KeyNotification]) {
        if !keys.is_empty() {
            self.each(|subscriber| subscriber.touched(keys));
        }
    }

    pub(crate) fn appended(&self, first: u64, leaves: &[u8]) {
        self.each(|subscriber| subscriber.appended(first, leaves));
    }

    pub(crate) fn replaced(&self) {
        self.each(|subscriber| subscriber.replaced());
    }

    fn each(&self, notify: impl Fn(&dyn Subscriber)) {
        let subscribers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        subscribers.iter().for_each(|subscriber| notify(&**subscriber));
    }
}

impl fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Subscribers(..)")
    }
}
