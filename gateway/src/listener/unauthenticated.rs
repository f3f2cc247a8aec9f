//! Limits the concurrent requests of all unauthenticated clients together.
//!
//! Such requests cannot all be rejected: health probes have no credential, and a lagging node does
//! not recognize a newly created bearer token.
//!
//! Once half of the limit is in use, the listener is *under pressure*: request headers must be
//! small, each connection gets few concurrent requests, and each rejected request delays further
//! reads. These stricter rules last for as long as the delays keep accumulating.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

pub(crate) const UNAUTHENTICATED_MAX: usize = 512;
/// The part of the limit on concurrent unauthenticated requests that is reserved for well-behaved
/// connections: those with no other active request and no rejected ones.
const RESERVED_PERMITS: usize = UNAUTHENTICATED_MAX / 4;
const HEAD_BYTES_MAX: usize = 8 << 10;
const STREAMS_MAX: usize = 4;
/// How much longer the listener pauses reading from misbehaving connections for each further
/// rejected request.
const REJECTION_DELAY: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long the stricter limits stay in force after the last sign of overload.
const PRESSURE_COOLDOWN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct UnauthenticatedLimiter {
    permits: Arc<Semaphore>,
    /// Until when reading from misbehaving connections is paused. Each rejected request extends the
    /// pause. `None` if the listener was never overloaded.
    busy_until: Mutex<Option<Instant>>,
}

/// The properties of an unauthenticated request and its connection that the limiter checks.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestLoad {
    /// Whether the request has a credential. A request without one is cheaper, because this node
    /// answers it without contacting the leader.
    pub(super) has_credential: bool,
    pub(super) head_bytes: usize,
    /// The number of other unauthenticated requests in progress on the same connection.
    pub(super) concurrent_requests: usize,
    pub(super) rejections: usize,
}

/// Why the listener rejected a request of an unauthenticated client.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Overload {
    /// The request's headers exceed the reduced size limit that applies while the listener is
    /// overloaded.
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
        // Exempt a request from the concurrency limit if it has no credential and is alone on its
        // connection. It may be a liveness probe, and rejecting that would get the node restarted.
        // The connection limit still bounds the number of such requests.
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
        let mut until = self.busy_until();
        let now = Instant::now();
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
