//! When a member counts as caught up with the log.

/// Some tens of milliseconds under load.
pub(crate) const CAUGHT_UP: u64 = 1024;

/// Whether who has the log up to `has` is close enough to its end to lead or to vote.
pub(crate) fn is_caught_up(has: u64, committed: u64) -> bool {
    has + CAUGHT_UP >= committed
}
