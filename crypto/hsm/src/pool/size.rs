//! The target number of HSM workers.
//!
//! The pool shrinks when the device refuses to open another session. It later tries to grow again,
//! one worker at a time.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::lock::lock;
use crate::metrics::{SESSIONS_REFUSED, WORKERS};

/// How long the pool stays smaller before it asks the device for another session.
const GROW_AFTER: Duration = Duration::from_secs(10);

pub(super) struct PoolSize {
    configured: usize,
    reduction: Mutex<Reduction>,
}

/// How many workers were removed because the device ran out of sessions, and when.
#[derive(Default)]
struct Reduction {
    workers: usize,
    since: Option<Instant>,
}

impl PoolSize {
    pub(super) fn new(configured: usize) -> Self {
        WORKERS.set(configured);
        Self { configured, reduction: Mutex::default() }
    }

    pub(super) fn configured(&self) -> usize {
        self.configured
    }

    /// Lowers the target by one worker, unless only one is left. Returns whether it did.
    pub(super) fn reduce(&self, what: &str) -> bool {
        SESSIONS_REFUSED.inc();
        let mut reduction = lock(&self.reduction);
        if reduction.workers + 1 >= self.configured {
            return false;
        }
        reduction.workers += 1;
        reduction.since = Some(Instant::now());
        let workers = self.configured - reduction.workers;
        WORKERS.set(workers);
        tracing::warn!(
            workers,
            what,
            "the token allows no more sessions: continuing with fewer workers"
        );
        true
    }

    /// Returns the target number of workers. A reduced pool regains one worker every `GROW_AFTER`.
    pub(super) fn target(&self) -> usize {
        let mut reduction = lock(&self.reduction);
        let is_due = reduction.since.is_some_and(|since| since.elapsed() >= GROW_AFTER);
        if reduction.workers > 0 && is_due {
            reduction.workers -= 1;
            reduction.since = Some(Instant::now());
            WORKERS.set(self.configured - reduction.workers);
        }
        self.configured - reduction.workers
    }
}
