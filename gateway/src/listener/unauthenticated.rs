//! One bound on the requests under way of all callers whom this node does not know.
//!
//! They can not just be refused: probes have no credential, and a node that lags does not know a
//! fresh token. Once half of the lane is taken, room is *short*: heads are narrow, a connection has
//! few requests at a time, and refusals are paced. It stays short for as long as they queue up.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

pub(crate) const UNAUTHENTICATED_MAX: usize = 512;
/// The last places are for connections with one request and no refusal so far.
const RESERVED_PERMITS: usize = UNAUTHENTICATED_MAX / 4;
const HEAD_BYTES_MAX: usize = 8 << 10;
const STREAMS_MAX: usize = 4;
/// What one refusal adds to the wait of connections that collect them.
const REJECTION_DELAY: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// Room is short for so long after the last sign of it.
const PRESSURE_COOLDOWN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct UnauthenticatedLimiter {
    permits: Arc<Semaphore>,
    /// When all refusals so far are paid for; `None` if room never was short.
    busy_until: Mutex<Option<Instant>>,
}

/// A stranger's request, and what its connection did before.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestLoad {
    /// Without one it is answered at once, by this node.
    pub(super) has_credential: bool,
    pub(super) head_bytes: usize,
    /// Other requests of strangers that are under way on it.
    pub(super) concurrent_requests: usize,
    pub(super) rejections: usize,
}

/// Why the listener rejected a request of an unauthenticated client.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Overload {
    /// The request head exceeds the size that is allowed while the listener is under pressure.
    HeadTooLarge { max_bytes: usize },
    /// Too many unauthenticated requests are in progress.
    TooManyRequests,
}

impl UnauthenticatedLimiter {
    pub(super) fn new() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(UNAUTHENTICATED_MAX)),
            busy_until: Mutex::default(),
        }
    }

    pub(super) fn admit(&self, load: RequestLoad) -> Result<OwnedSemaphorePermit, Overload> {
        let free = self.permits.available_permits();
        if free <= UNAUTHENTICATED_MAX / 2 {
            let mut until = self.busy_until();
            *until = (*until).max(Some(Instant::now()));
        }
        if self.is_under_pressure() {
            load.fits(free)?;
        }
        // A probe that fails ends the node, so it needs no place. Connections are bounded too.
        let needed = u32::from(load.has_credential || load.concurrent_requests > 0);
        Arc::clone(&self.permits)
            .try_acquire_many_owned(needed)
            .map_err(|_| Overload::TooManyRequests)
    }

    pub(super) fn is_under_pressure(&self) -> bool {
        self.permits.available_permits() < UNAUTHENTICATED_MAX / 2
            || self.busy_until().is_some_and(|until| until.elapsed() < PRESSURE_COOLDOWN)
    }

    /// Counts a refusal. Returns when its connection is read again.
    pub(super) fn pace(&self) -> Instant {
        let (mut until, now) = (self.busy_until(), Instant::now());
        let next = (until.unwrap_or(now) + REJECTION_DELAY).min(now + PAUSE_MAX);
        *until.insert(next)
    }

    fn busy_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.busy_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RequestLoad {
    fn fits(self, free: usize) -> Result<(), Overload> {
        let is_first_request = self.concurrent_requests == 0 && self.rejections == 0;
        if self.head_bytes > HEAD_BYTES_MAX {
            Err(Overload::HeadTooLarge { max_bytes: HEAD_BYTES_MAX })
        } else if is_first_request
            || free > RESERVED_PERMITS && self.concurrent_requests < STREAMS_MAX
        {
            Ok(())
        } else {
            Err(Overload::TooManyRequests)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_REQUEST: RequestLoad = RequestLoad {
        has_credential: true,
        head_bytes: 200,
        concurrent_requests: 0,
        rejections: 0,
    };

    #[tokio::test(start_paused = true)]
    async fn limits_are_narrow_only_while_room_is_short() {
        let limiter = UnauthenticatedLimiter::new();
        let all = |load| std::iter::from_fn(|| limiter.admit(load).ok()).collect::<Vec<_>>();
        let wide = RequestLoad { head_bytes: 30_000, concurrent_requests: 249, ..FIRST_REQUEST };
        let taken =
            [all(wide), all(RequestLoad { rejections: 1, ..FIRST_REQUEST }), all(FIRST_REQUEST)];
        assert_eq!(taken.each_ref().map(Vec::len), [256, 128, 128]);
        assert!(
            limiter.admit(RequestLoad { has_credential: false, ..FIRST_REQUEST }).is_ok(),
            "a probe"
        );
        drop(taken);
        assert_eq!(
            limiter.admit(wide).err(),
            Some(Overload::HeadTooLarge { max_bytes: HEAD_BYTES_MAX })
        );
        assert_eq!(
            limiter.admit(RequestLoad { concurrent_requests: 4, ..FIRST_REQUEST }).err(),
            Some(Overload::TooManyRequests)
        );

        let last = (0..50_000).map(|_| limiter.pace()).max();
        assert_eq!(last, Some(Instant::now() + PAUSE_MAX));
        tokio::time::advance(PAUSE_MAX + PRESSURE_COOLDOWN).await;
        assert!(limiter.admit(wide).is_ok());
    }
}
