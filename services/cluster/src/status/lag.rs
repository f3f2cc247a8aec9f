//! Defines when a member counts as caught up with the Raft log.

/// The number of log entries by which a caught-up member may lag. Under load this is a few tens of
/// milliseconds.
pub(crate) const MAX_LAG_ENTRIES: u64 = 1024;

/// Returns whether a member at log index `log_index` is close enough to the commit index to lead or vote.
pub(crate) fn is_caught_up(log_index: u64, committed: u64) -> bool {
    log_index + MAX_LAG_ENTRIES >= committed
}
