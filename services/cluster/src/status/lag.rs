//! Defines when a member counts as caught up with the Raft log.

/// The number of log entries by which a caught-up member may lag. Under load this is a few tens of
/// milliseconds.
pub(crate) const MAX_LAG_ENTRIES: u64 = 1024;

/// Returns whether a member at log index `has` is close enough to the commit index to lead or vote.
pub(crate) fn is_caught_up(has: u64, committed: u64) -> bool {
    has + MAX_LAG_ENTRIES >= committed
}
