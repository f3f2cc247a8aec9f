//! Buffers the group memberships that the leader sees in callers' credentials, until they are
//! stored in the replicated state.
//!
//! The cluster has no user directory. The access analysis commands (`explain`, `who-can` and policy
//! tests) rely on these observations to know who is in which group.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::Principal;

use crate::authn::caller::VerifiedCredential;

const WAITING_MAX: usize = 10_000;

/// The most recently seen groups of each principal, waiting to be stored.
#[derive(Debug, Default)]
pub struct ObservedGroups(Mutex<BTreeMap<Principal, Vec<String>>>);

impl ObservedGroups {
    /// Remembers a credential's groups, once per credential and only on the leader.
    pub(crate) fn observe(&self, verified: &VerifiedCredential, is_leader: impl FnOnce() -> bool) {
        if verified.groups_recorded.load(Relaxed) || !is_leader() {
            return;
        }
        let mut waiting = self.waiting();
        if waiting.len() < WAITING_MAX {
            waiting.insert(verified.principal.clone(), verified.identity.stored_groups());
            verified.groups_recorded.store(true, Relaxed);
        }
    }

    /// Removes and returns the buffered group memberships.
    pub fn take(&self) -> BTreeMap<Principal, Vec<String>> {
        std::mem::take(&mut self.waiting())
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<Principal, Vec<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
