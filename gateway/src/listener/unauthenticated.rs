//! Limits the concurrent requests of all unauthenticated clients together.
//!
//! Such requests cannot simply be rejected: health probes have no credential, and a lagging node
//! does not know a new token. Once half of the permits are taken, the listener is *under pressure*:
//! request heads must be small, each connection gets few concurrent requests, and rejections delay
//! further reads. The pressure lasts while those delays accumulate.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

pub(crate) const UNAUTHENTICATED_MAX: usize = 512;
/// Permits reserved for connections that have a single active request and no rejections so far.
const RESERVED_PERMITS: usize = UNAUTHENTICATED_MAX / 4;
const HEAD_BYTES_MAX: usize = 8 << 10;
const STREAMS_MAX: usize = 4;
/// The read delay that each rejection adds for connections with many rejected requests.
const REJECTION_DELAY: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long the stricter limits stay in force after the last sign of overload.
const PRESSURE_COOLDOWN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct UnauthenticatedLimiter {
    permits: Arc<Semaphore>,
    /// When the delays from all rejections so far have passed, or `None` if there was never an
    /// overload.
    busy_until: Mutex<Option<Instant>>,
}

/// The properties of an unauthenticated request and its connection that the limiter checks.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestLoad {
    /// A request without a credential is cheap, because this node answers it without the leader.
    pub(super) has_credential: bool,
    pub(super) head_bytes: usize,
    /// The number of other unauthenticated requests in progress on the same connection.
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
        // A single request without a credential needs no permit: it may be a liveness probe, whose
        // failure would restart the node. The connection limit bounds these requests.
        let needed = u32::from(load.has_credential || load.concurrent_requests > 0);
        Arc::clone(&self.permits)
            .try_acquire_many_owned(needed)
            .map_err(|_| Overload::TooManyRequests)
    }

    pub(super) fn is_under_pressure(&self) -> bool {
        self.permits.available_permits() < UNAUTHENTICATED_MAX / 2
            || self.busy_until().is_some_and(|until| until.elapsed() < PRESSURE_COOLDOWN)
    }

    /// Counts a rejected request, and returns the time at which its connection may be read again.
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
    async fn limits_are_strict_only_under_pressure() {
        let limiter = UnauthenticatedLimiter::new();
        let all = |load| std::iter::from_fn(|| limiter.admit(load).ok()).collect::<Vec<_>>();
        let wide = RequestLoad { head_bytes: 30_000, concurrent_requests: 249, ..FIRST_REQUEST };
        let taken =
            [all(wide), all(RequestLoad { rejections: 1, ..FIRST_REQUEST }), all(FIRST_REQUEST)];
        assert_eq!(taken.each_ref().map(Vec::len), [256, 128, 128]);
        assert!(
            limiter.admit(RequestLoad { has_credential: false, ..FIRST_REQUEST }).is_ok(),
            "a health probe must be admitted"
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
