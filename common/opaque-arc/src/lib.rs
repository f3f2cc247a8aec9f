//! A shared pointer that the compiler does not look through.
//!
//! To prove that a future is `Send`, rustc visits every type that the future can reach, and repeats
//! this for each future. A handle to the Raft replica or to a service reaches thousands of types, and
//! hundreds of futures hold such handles. Behind a trait object, the proof is made only where the
//! pointer is created.
#![forbid(unsafe_code)]

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// An [`Arc`] for long-lived state with a large type. Dereferencing it costs one indirect call.
///
/// ```
/// use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
///
/// let first = opaque_arc::OpaqueArc::new(AtomicU8::new(1));
/// first.clone().store(2, Relaxed);
/// assert_eq!(first.load(Relaxed), 2);
/// ```
pub struct OpaqueArc<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> OpaqueArc<T> {
    /// Moves `value` to the heap.
    pub fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T: Default + Send + Sync + 'static> Default for OpaqueArc<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> Clone for OpaqueArc<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for OpaqueArc<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}

impl<T: fmt::Debug> fmt::Debug for OpaqueArc<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}
