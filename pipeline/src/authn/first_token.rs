//! Detects the first use of an auto-bootstrapped cluster's initial token.
//!
//! The token can be retrieved until it is first used. Authentication notices that use and wakes the
//! cluster service, which marks the token as claimed.

use std::sync::atomic::{AtomicBool, Ordering};

use model::{Principal, Records, view};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct FirstTokenWatcher {
    /// Set once the cluster's initial admin token is known to be used, or not to exist.
    /// Authentication then stops watching for that token's first use.
    settled: AtomicBool,
    used: Notify,
}

impl FirstTokenWatcher {
    /// Whether there is no need to watch for the first use of the cluster's initial admin token,
    /// because it was already used or does not exist.
    pub(crate) fn is_settled(&self) -> bool {
        self.settled.load(Ordering::Relaxed)
    }

    /// If `principal` is the cluster's initial admin token and this is its first use, wakes the
    /// leader's background task that marks the token as used.
    pub(crate) fn observe(&self, records: &dyn Records, principal: &Principal) {
        match view::bootstrap_record(records) {
            Ok(Some(bootstrap)) if !bootstrap.used => {
                if *principal == Principal::Token(bootstrap.first_token) {
                    self.used.notify_one();
                }
            }
            Ok(Some(_) | None) => self.settled.store(true, Ordering::Relaxed),
            // Ignore a failure to read the state, because this only watches for the first use of
            // the initial admin token. A request that needs the unreadable record reports the error
            // itself.
            Err(_) => {}
        }
    }

    pub(crate) async fn used(&self) {
        self.used.notified().await;
    }
}
