//! Who is told what was applied: on every node, whoever proposed it and whether or not that one still waits.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use model::{Change, Receipt, Touched};

/// Called by the thread that applies the log, in the order of the log, when the records have changed and
/// before the proposer is answered. It must be quick, and must not wait.
pub trait Subscriber: Send + Sync {
    fn applied(&self, _change: &Change, _receipt: &Receipt) {}

    /// What became of keys, whichever change did it.
    fn touched(&self, _keys: &[Touched]) {}

    /// A bundle of leaves of the audit log, from this index on. Told before the records change.
    fn appended(&self, _first: u64, _leaves: &[u8]) {}

    /// The state is that of a snapshot now: anything may have changed.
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

    pub(crate) fn touched(&self, keys: &[Touched]) {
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

    fn each(&self, tell: impl Fn(&dyn Subscriber)) {
        let subscribers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        subscribers.iter().for_each(|subscriber| tell(&**subscriber));
    }
}

impl fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Subscribers(..)")
    }
}
