//! A lock that allows either many concurrent calls into a PKCS#11 module, or one exclusive
//! reinitialization.
//!
//! Unlike `RwLock`, the exclusive side has a timeout, because a call into a module may never
//! return.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::lock::lock;

#[derive(Default)]
pub(super) struct CallLock {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    calls: usize,
    exclusive: bool,
}

/// A guard held during each call into the PKCS#11 module, which prevents the module from being
/// reinitialized meanwhile.
pub(super) struct CallGuard<'a>(&'a CallLock);

/// Blocks all new calls into the PKCS#11 module while it is held.
pub(super) struct ExclusiveGuard<'a>(&'a CallLock);

impl CallLock {
    /// Acquires shared access for one call, waiting for any exclusive owner to finish.
    pub(super) fn call(&self) -> CallGuard<'_> {
        let state = lock(&self.state);
        let mut state = self
            .changed
            .wait_while(state, |state| state.exclusive)
            .unwrap_or_else(PoisonError::into_inner);
        state.calls += 1;
        CallGuard(self)
    }

    /// Holds off new calls and waits until all others have returned. `None` if that takes longer
    /// than `timeout`, or if there is an exclusive owner already.
    pub(super) fn exclusive(&self, timeout: Duration) -> Option<ExclusiveGuard<'_>> {
        let mut state = lock(&self.state);
        if state.exclusive {
            return None;
        }
        state.exclusive = true;
        let guard = ExclusiveGuard(self);
        let (state, _) = self
            .changed
            .wait_timeout_while(state, timeout, |state| state.calls > 0)
            .unwrap_or_else(PoisonError::into_inner);
        let all_returned = state.calls == 0;
        drop(state);
        all_returned.then_some(guard)
    }
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).calls -= 1;
        self.0.changed.notify_all();
    }
}

impl Drop for ExclusiveGuard<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).exclusive = false;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusive_access_begins_only_after_all_calls_have_returned() {
        let lock = CallLock::default();
        let call = lock.call();
        assert!(lock.exclusive(Duration::from_millis(5)).is_none());
        drop(call);
        let exclusive = lock.exclusive(Duration::from_millis(5)).unwrap();
        assert!(lock.exclusive(Duration::ZERO).is_none(), "one at a time");
        std::thread::scope(|scope| {
            let late = scope.spawn(|| drop(lock.call()));
            assert!(!late.is_finished());
            drop(exclusive);
        });
    }
}
