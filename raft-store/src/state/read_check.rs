//! In debug builds, panics if a thread takes the state machine's read lock while already holding
//! it. Such a nested read deadlocks whenever a writer is waiting for the lock.

use std::cell::Cell;

thread_local! {
    /// The memory address of the `StateStore` whose read lock this thread holds, or 0 if it holds
    /// none.
    static READING: Cell<usize> = const { Cell::new(0) };
}

pub(super) struct ReentrancyGuard {
    /// The value of the thread-local `READING` before this guard was created. Dropping the guard
    /// writes it back.
    before: usize,
}

impl ReentrancyGuard {
    /// Records that this thread holds the read lock of `store` until the returned guard is dropped,
    /// and panics if it already does. Returns `None` in release builds.
    pub(super) fn begin<T>(store: &T) -> Option<Self> {
        if !cfg!(debug_assertions) {
            return None;
        }
        let address = std::ptr::from_ref(store).addr();
        let before = READING.replace(address);
        assert_ne!(before, address, "the state is read inside a read of the same state");
        Some(Self { before })
    }
}

impl Drop for ReentrancyGuard {
    fn drop(&mut self) {
        READING.set(self.before);
    }
}
