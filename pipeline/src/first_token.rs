//! The first token of a cluster that founded itself is handed out until somebody uses it.
//!
//! Uses are seen here, where callers are authenticated. What follows from the first one is the
//! cluster's business, which waits for it.

use std::sync::atomic::{AtomicBool, Ordering};

use model::{Principal, Records, view};
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct FirstToken {
    /// It was used, or there never was one: nothing is left to look for.
    settled: AtomicBool,
    used: Notify,
}

impl FirstToken {
    /// Whether no caller has to be looked at any more.
    pub(crate) fn is_settled(&self) -> bool {
        self.settled.load(Ordering::Relaxed)
    }

    /// Looks at a caller of the leader.
    pub(crate) fn notice(&self, records: &impl Records, principal: &Principal) {
        match view::founding(records) {
            Ok(Some(founding)) if !founding.used => {
                if *principal == Principal::Token(founding.first_token) {
                    self.used.notify_one();
                }
            }
            Ok(Some(_) | None) => self.settled.store(true, Ordering::Relaxed),
            // Whatever the request needs of the state says so.
            Err(_) => {}
        }
    }

    pub(crate) async fn used(&self) {
        self.used.notified().await;
    }
}
