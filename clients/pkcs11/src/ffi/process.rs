//! The C library's view of the process: `fork`, and whether the environment can be trusted.

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::RwLockWriteGuard;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Result, ensure};
use crate::{fork, module};

thread_local! {
    /// Held by the forking thread, from just before the `fork` until just after it. `ManuallyDrop`
    /// avoids a destructor that would run when the thread exits.
    static BLOCKED: Cell<Option<ManuallyDrop<RwLockWriteGuard<'static, ()>>>> =
        const { Cell::new(None) };
}

pub(super) fn register_fork_handlers() -> Result<()> {
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    if !IS_REGISTERED.swap(true, Ordering::AcqRel) {
        // SAFETY: the handlers stay valid, because the library is never unloaded (build.rs).
        let status = unsafe { libc::pthread_atfork(Some(block), Some(unblock), Some(in_child)) };
        ensure!(status == 0, CKR_HOST_MEMORY, "cannot register the fork handlers");
    }
    Ok(())
}

extern "C" fn block() {
    BLOCKED.set(Some(ManuallyDrop::new(fork::block_sections())));
}

extern "C" fn unblock() {
    drop(BLOCKED.take().map(ManuallyDrop::into_inner));
}

extern "C" fn in_child() {
    unblock();
    drop(std::panic::catch_unwind(module::after_fork));
}

/// Returns a variable that is not empty. In a setuid or setgid program, or one with capabilities, the
/// environment belongs to a less privileged user and is ignored.
pub(super) fn variable(name: &str) -> Option<String> {
    // SAFETY: `getauxval` has no preconditions.
    let is_privileged = unsafe { libc::getauxval(libc::AT_SECURE) } != 0;
    std::env::var(name).ok().filter(|value| !is_privileged && !value.is_empty())
}
