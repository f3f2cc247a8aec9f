//! Locks that stay usable in the child of a `fork`.
//!
//! The child has only the thread that called `fork`, so a lock that another thread held would never
//! be released there. All code that takes a lock therefore runs in [`without_fork`], and `fork` first
//! waits until no thread is in such a section. The sections must be short and must not be nested.

use std::sync::{Mutex, PoisonError, RwLock, RwLockWriteGuard};

static SECTIONS: RwLock<()> = RwLock::new(());

/// Runs `section` while no other thread can fork. AWS-LC's random number generator has locks of its
/// own, so every use of it needs this too.
pub(crate) fn without_fork<T>(section: impl FnOnce() -> T) -> T {
    let _guard = SECTIONS.read().unwrap_or_else(PoisonError::into_inner);
    section()
}

/// Waits until all sections have ended, and lets none start while the guard exists.
pub(crate) fn block_sections() -> RwLockWriteGuard<'static, ()> {
    SECTIONS.write().unwrap_or_else(PoisonError::into_inner)
}

/// A mutex that is never locked at the moment of a `fork`.
#[derive(Default)]
pub(crate) struct ForkSafeMutex<T>(Mutex<T>);

impl<T> ForkSafeMutex<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    /// Runs `section` with the value. It must not lock another `ForkSafeMutex`.
    pub(crate) fn with<R>(&self, section: impl FnOnce(&mut T) -> R) -> R {
        without_fork(|| section(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}
