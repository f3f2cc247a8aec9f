//! The groups of the credentials that a leader has seen, until they are written down.
//!
//! The cluster is never told who is in a group. This is all that `explain`, `who-can` and tests of policies have.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::Principal;

use crate::caller::Verified;

const WAITING_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub struct Sightings(Mutex<BTreeMap<Principal, Vec<String>>>);

impl Sightings {
    /// Once for each credential.
    pub(crate) fn note(&self, verified: &Verified, leads: impl FnOnce() -> bool) {
        if verified.is_sighted.load(Relaxed) || !leads() {
            return;
        }
        let mut waiting = self.waiting();
        if waiting.len() < WAITING_MAX {
            waiting.insert(verified.principal.clone(), verified.identity.groups.clone());
            verified.is_sighted.store(true, Relaxed);
        }
    }

    pub fn take(&self) -> BTreeMap<Principal, Vec<String>> {
        std::mem::take(&mut self.waiting())
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<Principal, Vec<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
