//! How fast blobs may be wrapped: re-wraps and rotations share one limit, which is in the cluster's
//! settings.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::view;
use pipeline::Error;
use tokio::time::Instant;

use crate::handles::Handles;
use crate::lock::lock;

/// Blobs moved by one command. Applying it keeps others waiting for some milliseconds.
const BATCH_MAX: usize = 256;
/// With a limit, a tenth of a second's worth is moved at once, so that it comes evenly.
const BATCHES_PER_SECOND: usize = 10;

/// Clones share the limit.
#[derive(Clone, Debug)]
pub(crate) struct Pace {
    handles: Handles,
    /// When the next blobs may be wrapped.
    next: Arc<Mutex<Option<Instant>>>,
}

impl Pace {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles, next: Arc::default() }
    }

    /// Blobs a second; 0 where there is no limit.
    pub(crate) fn rate(&self) -> Result<u32, Error> {
        Ok(self.handles.local.read(|view| view::kek_policy(view))?.rewrap_rate)
    }

    /// Waits until so many blobs may be wrapped, and takes their share of the time.
    pub(crate) async fn take(&self, rate: u32, blobs: usize) {
        if rate == 0 {
            return;
        }
        let cost =
            Duration::from_secs(1).saturating_mul(u32::try_from(blobs).unwrap_or(u32::MAX)) / rate;
        let due = {
            let mut next = lock(&self.next);
            let due = next.map_or_else(Instant::now, |next| next.max(Instant::now()));
            *next = Some(due + cost);
            due
        };
        tokio::time::sleep_until(due).await;
    }
}

/// Blobs that are wrapped in one go.
pub(crate) fn batch(rate: u32) -> usize {
    match rate {
        0 => BATCH_MAX,
        rate => (rate as usize / BATCHES_PER_SECOND).clamp(1, BATCH_MAX),
    }
}
