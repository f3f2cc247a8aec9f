//! Detects the first use of an auto-bootstrapped cluster's initial token.
//!
//! The token can be retrieved until it is first used. Authentication notices that use and wakes the
//! cluster service, which marks the token as claimed.

use std::sync::atomic::{AtomicBool, Ordering};

use model::{Principal, Records, view};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct FirstTokenWatcher {
    /// The initial token was already used or never existed, so callers need no further checks.
    settled: AtomicBool,
    used: Notify,
}

impl FirstTokenWatcher {
    /// Whether the initial token was already used or never existed.
    pub(crate) fn is_settled(&self) -> bool {
        self.settled.load(Ordering::Relaxed)
    }

    /// On the leader, signals the cluster service if `principal` is the still unused initial token.
    pub(crate) fn observe(&self, records: &impl Records, principal: &Principal) {
        match view::bootstrap_record(records) {
            Ok(Some(bootstrap)) if !bootstrap.used => {
                if *principal == Principal::Token(bootstrap.first_token) {
                    self.used.notify_one();
                }
            }
            Ok(Some(_) | None) => self.settled.store(true, Ordering::Relaxed),
            // Ignore corrupt state here. A request that depends on it reports the error itself.
            Err(_) => {}
        }
    }

    pub(crate) async fn used(&self) {
        self.used.notified().await;
    }
}
