//! Debug builds only: panics on a re-entrant read, which deadlocks as soon as a writer is waiting.

use std::cell::Cell;

thread_local! {
    /// The address of the store that this thread is reading; 0 for none.
    static READING: Cell<usize> = const { Cell::new(0) };
}

pub(super) struct ReentrancyGuard {
    /// The address of another store that this thread was already reading, restored on drop.
    before: usize,
}

impl ReentrancyGuard {
    /// Marks `store` as being read until the result is dropped.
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
