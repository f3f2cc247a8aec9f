//! Fixed waits of many seconds, which tests shorten with one setting.
//!
//! Use this type only where no guarantee depends on the length of the wait.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

static DIVISOR: AtomicU32 = AtomicU32::new(1);

/// A wait that tests can shorten by setting a process-wide divisor, which is 1 in production.
#[derive(Clone, Copy, Debug)]
pub struct LongWait(Duration);

impl LongWait {
    /// The environment variable with the factor by which tests shorten every `LongWait`. Only
    /// builds with debug assertions read it.
    pub const DIVISOR_VARIABLE: &str = "CHAOS_WAIT_DIVISOR";

    /// Creates a wait that lasts `seconds`, unless a test has shortened it.
    pub const fn from_secs(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }

    /// Returns the time to wait, after applying the divisor that tests can set.
    pub fn duration(self) -> Duration {
        self.0 / DIVISOR.load(Ordering::Relaxed)
    }

    /// Divides the duration of every `LongWait` in this process by `divisor`, to speed up tests.
    pub fn set_divisor(divisor: NonZeroU32) {
        DIVISOR.store(divisor.get(), Ordering::Relaxed);
    }
}
