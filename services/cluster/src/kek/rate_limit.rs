//! The rate limit on background key wrapping. Rewraps and bulk rotations share one limit from the
//! cluster settings.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::view;
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::lock::lock;

/// The maximum number of keys rewrapped in one log entry. Applying it blocks other entries for a
/// few milliseconds.
const BATCH_MAX: usize = 256;
/// Splits each second's allowance into this many batches, to spread the load evenly.
const BATCHES_PER_SECOND: usize = 10;

/// Limits the rate of background key wrapping. Clones share the limit.
#[derive(Clone, Debug)]
pub(crate) struct WrapRateLimiter {
    handles: Handles,
    /// The earliest time at which the next batch may start.
    next: Arc<Mutex<Option<Instant>>>,
}

impl WrapRateLimiter {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles, next: Arc::default() }
    }

    /// Returns the limit in keys per second, or 0 if there is none.
    pub(crate) fn rate(&self) -> Result<u32, Error> {
        Ok(self.handles.local.read(|view| view::kek_policy(view))?.rewrap_rate)
    }

    /// Waits until the rate limit allows another batch, and charges `key_count` keys against it.
    pub(crate) async fn acquire(&self, rate: u32, key_count: usize) {
        if rate == 0 {
            return;
        }
        let cost = Duration::from_secs(1)
            .saturating_mul(u32::try_from(key_count).unwrap_or(u32::MAX))
            / rate;
        let due = {
            let mut next = lock(&self.next);
            let due = next.map_or_else(Instant::now, |next| next.max(Instant::now()));
            *next = Some(due + cost);
            due
        };
        tokio::time::sleep_until(due).await;
    }
}

/// Returns the number of keys to wrap per batch at the given rate.
pub(crate) fn batch_size(rate: u32) -> usize {
    match rate {
        0 => BATCH_MAX,
        rate => (rate as usize / BATCHES_PER_SECOND).clamp(1, BATCH_MAX),
    }
}
