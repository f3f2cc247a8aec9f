//! Decides when a restarted replica has caught up. It must have applied the log it had at startup
//! (except truncated entries) and reached the first commit index that a leader sent it.
//!
//! Once ready, a replica stays ready even if it later falls behind.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug)]
pub(crate) struct Readiness {
    /// The last log index at startup.
    opened_at: u64,
    /// The first commit index received from a leader since startup.
    committed: OnceLock<u64>,
    reached: AtomicBool,
}

/// A replica's current log positions and role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogProgress {
    pub(crate) applied: u64,
    /// The current last log index. It decreases if a leader truncates uncommitted entries.
    pub(crate) last: u64,
    pub(crate) is_leader: bool,
}

impl Readiness {
    pub(crate) fn new(opened_at: u64) -> Self {
        Self { opened_at, committed: OnceLock::new(), reached: AtomicBool::new(false) }
    }

    /// Records a leader's commit index as the catch-up target. Only the first call has an effect.
    pub(crate) fn record_commit(&self, committed: u64) {
        let _ = self.committed.set(committed);
    }

    pub(crate) fn is_reached(&self, progress: LogProgress) -> bool {
        if self.was_reached() {
            return true;
        }
        // A follower must catch up to the commit index that a leader sent it. A leader needs no
        // such target, because its own log has every committed entry.
        let committed = match self.committed.get() {
            Some(committed) => *committed,
            None if progress.is_leader => 0,
            None => return false,
        };
        let reached = progress.applied >= self.opened_at.min(progress.last).max(committed);
        self.reached.fetch_or(reached, Ordering::Relaxed) || reached
    }

    /// Whether [`Self::is_reached`] has returned true. This is cheap enough for every request.
    pub(crate) fn was_reached(&self) -> bool {
        self.reached.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(applied: u64, last: u64) -> LogProgress {
        LogProgress { applied, last, is_leader: false }
    }

    #[test]
    fn ready_after_applying_own_log_and_first_commit_index() {
        let readiness = Readiness::new(10);
        assert!(!readiness.is_reached(at(10, 10)), "no leader has sent its commit index");
        readiness.record_commit(12);
        readiness.record_commit(99);
        assert!(!readiness.is_reached(at(9, 12)));
        assert!(!readiness.is_reached(at(11, 12)), "the leader had committed 12");
        assert!(readiness.is_reached(at(12, 12)));
        assert!(readiness.is_reached(at(12, 50)), "lagging later does not matter");
    }

    #[test]
    fn truncated_entries_are_not_awaited() {
        let readiness = Readiness::new(10);
        readiness.record_commit(7);
        assert!(!readiness.is_reached(at(7, 10)));
        assert!(readiness.is_reached(at(8, 8)));
    }

    #[test]
    fn a_leader_waits_for_its_own_log() {
        let as_leader = |applied| LogProgress { is_leader: true, ..at(applied, 11) };
        let readiness = Readiness::new(10);
        assert!(!readiness.is_reached(as_leader(9)));
        assert!(readiness.is_reached(as_leader(10)));
    }
}
