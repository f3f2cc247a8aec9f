//! Tells the disk's share of a commit from the rest. One write to the Raft log serves many requests,
//! so its thread keeps a running total that requests read before and after they wait.

use std::sync::{Mutex, PoisonError};

/// A commit waits for its own write and a few earlier ones. If more writes completed meanwhile, the
/// disk was busy with other requests while this one waited for something else.
const WRITES_PER_COMMIT_MAX: u64 = 8;

static DISK: Mutex<DiskClock> =
    Mutex::new(DiskClock { completed: DiskUsage { busy_ns: 0, writes: 0 }, busy_since_ns: None });

struct DiskClock {
    completed: DiskUsage,
    busy_since_ns: Option<u64>,
}

/// The totals of the Raft log's writer since the process started.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DiskUsage {
    pub(super) busy_ns: u64,
    pub(super) writes: u64,
}

impl DiskUsage {
    /// Estimates how long a commit that began at `before` has waited for the disk.
    pub(super) fn waited_ns(self, before: Self) -> u64 {
        let busy_ns = self.busy_ns.saturating_sub(before.busy_ns);
        match self.writes - before.writes {
            ..=WRITES_PER_COMMIT_MAX => busy_ns,
            writes => busy_ns / writes * WRITES_PER_COMMIT_MAX,
        }
    }
}

/// Reports that the Raft log has begun or ended a write, including its sync.
pub fn set_disk_busy(is_busy: bool) {
    let now_ns = super::now_ns();
    let mut clock = DISK.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(since_ns) = std::mem::replace(&mut clock.busy_since_ns, is_busy.then_some(now_ns)) {
        clock.completed.busy_ns += now_ns.saturating_sub(since_ns);
        clock.completed.writes += 1;
    }
}

/// Includes a write that is in progress, because a request may time out while the disk hangs.
pub(super) fn usage(now_ns: u64) -> DiskUsage {
    let clock = DISK.lock().unwrap_or_else(PoisonError::into_inner);
    let ongoing_ns = clock.busy_since_ns.map_or(0, |since_ns| now_ns.saturating_sub(since_ns));
    DiskUsage { busy_ns: clock.completed.busy_ns + ongoing_ns, ..clock.completed }
}
