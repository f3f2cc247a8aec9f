//! Tracks whether a connection is authenticated, and throttles it while it is not.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use connection_limiter::ConnectionPermit;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::Instant;

use super::unauthenticated::{Overload, RequestLoad, UnauthenticatedLimiter};

/// While the listener is overloaded, it pauses reading from an unauthenticated connection that has
/// had more than this many rejected requests. A few are tolerated, because a load balancer's
/// connection carries the requests of both invalid and valid callers.
const REJECTIONS_BEFORE_PAUSE: usize = 4;
/// An unauthenticated connection is closed after this many of its requests were rejected during
/// overload. Closing it also frees any responses that the client has not read.
const REJECTIONS_MAX: usize = 256;

/// How a request ended, which determines whether its connection is treated as authenticated or is
/// throttled.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RequestOutcome {
    /// The request succeeded for an authenticated caller.
    Authenticated,
    /// The credential was missing or rejected.
    Unauthenticated,
    /// The request failed for another reason that is the client's fault.
    ClientError,
    /// A server error, or a response that needs no authentication.
    Other,
}

#[derive(Debug)]
pub(super) struct ConnectionState {
    /// The permit that counts this connection against the connection limit. The reference is weak,
    /// so that a request that outlives the connection does not keep the permit.
    slot: Weak<ConnectionPermit>,
    /// Notified when the connection must stop accepting requests.
    pub(super) close_requested: Notify,
    /// The client certificate is about to expire, so the next response is the last.
    pub(super) is_expiring: AtomicBool,
    limiter: Arc<UnauthenticatedLimiter>,
    is_known: AtomicBool,
    /// A keyed hash of the last valid credential seen on this connection. Further requests with the
    /// same credential skip the lookup in the replicated state.
    credential: AtomicU64,
    hasher: RandomState,
    unauthenticated_requests: AtomicUsize,
    rejections: AtomicUsize,
    paused_until: Mutex<Option<Instant>>,
}

/// A permit that counts one request against the limit on concurrent unauthenticated requests.
#[derive(Debug)]
pub(super) struct UnauthenticatedPermit {
    pub(super) is_throttled: bool,
    state: Arc<ConnectionState>,
    permit: Option<OwnedSemaphorePermit>,
}

/// How fast the listener reads from a connection.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReadPace {
    Unlimited,
    SmallChunks,
    NotBefore(Instant),
}

impl ConnectionState {
    pub(super) fn new(slot: &Arc<ConnectionPermit>, limiter: Arc<UnauthenticatedLimiter>) -> Self {
        Self {
            slot: Arc::downgrade(slot),
            close_requested: Notify::new(),
            is_expiring: false.into(),
            limiter,
            is_known: false.into(),
            credential: 0.into(),
            hasher: RandomState::new(),
            unauthenticated_requests: 0.into(),
            rejections: 0.into(),
            paused_until: Mutex::default(),
        }
    }

    /// Applies the limit on concurrent unauthenticated requests. Returns a permit, or `None` if the
    /// credential is recognized and needs none. Every request is checked, because a load balancer
    /// sends different callers' requests over one connection.
    pub(super) fn admit(
        self: &Arc<Self>,
        token: Option<&[u8]>,
        has_certificate: bool,
        head_bytes: impl FnOnce() -> usize,
        is_known: impl FnOnce() -> bool,
    ) -> Result<Option<UnauthenticatedPermit>, Overload> {
        let has_credential = token.is_some() || has_certificate;
        if has_credential && self.recognises(token, is_known) {
            return Ok(None);
        }
        let permit = self.limiter.admit(RequestLoad {
            has_credential,
            head_bytes: head_bytes(),
            concurrent_requests: self.unauthenticated_requests.load(Relaxed),
            rejections: self.rejections.load(Relaxed),
        })?;
        self.unauthenticated_requests.fetch_add(1, Relaxed);
        // If this connection has had too many rejected requests, pause reading from it now. Waiting
        // for this request's outcome would let more requests in meanwhile.
        self.pause_if_due();
        Ok(Some(UnauthenticatedPermit {
            is_throttled: self.limiter.is_under_pressure(),
            state: Arc::clone(self),
            permit: Some(permit),
        }))
    }

    fn recognises(&self, token: Option<&[u8]>, is_known: impl FnOnce() -> bool) -> bool {
        // The bearer token alone is enough as a cache key. A request without one uses the client
        // certificate, which cannot change during a connection.
        let hash = self.hasher.hash_one(token);
        if self.credential.load(Relaxed) == hash {
            return true;
        }
        let is_known = is_known();
        if is_known {
            self.credential.store(hash, Relaxed);
            self.mark_known();
        }
        is_known
    }

    pub(super) fn is_known(&self) -> bool {
        self.is_known.load(Relaxed)
    }

    fn mark_known(&self) {
        if !self.is_known() {
            self.is_known.store(true, Relaxed);
            self.rejections.store(0, Relaxed);
            if let Some(slot) = self.slot.upgrade() {
                slot.mark_authenticated();
            }
        }
    }

    pub(super) fn record_outcome(&self, outcome: RequestOutcome) {
        match outcome {
            RequestOutcome::Authenticated => return self.mark_known(),
            RequestOutcome::Other => return,
            // Authentication failed, so forget the credential that this connection cached as valid:
            // it may have been revoked.
            RequestOutcome::Unauthenticated => self.credential.store(0, Relaxed),
            RequestOutcome::ClientError => {}
        }
        if self.is_known() || !self.limiter.is_under_pressure() {
            return;
        }
        let rejections = self.rejections.fetch_add(1, Relaxed) + 1;
        self.pause_if_due();
        if rejections == REJECTIONS_MAX {
            self.close_requested.notify_one();
        }
    }

    fn pause_if_due(&self) {
        if self.rejections.load(Relaxed) > REJECTIONS_BEFORE_PAUSE
            && self.limiter.is_under_pressure()
        {
            *self.paused_until.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(self.limiter.pace());
        }
    }

    pub(super) fn read_pace(&self) -> ReadPace {
        if self.is_known() || !self.limiter.is_under_pressure() {
            return ReadPace::Unlimited;
        }
        let paused = *self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
        paused
            .filter(|until| *until > Instant::now())
            .map_or(ReadPace::SmallChunks, ReadPace::NotBefore)
    }
}

impl UnauthenticatedPermit {
    /// Releases the request's concurrency permit early if the listener was overloaded when the
    /// request arrived. Called once the response is ready, so that clients that never read
    /// responses cannot hold all permits. The per-connection request count is unchanged.
    pub(super) fn release_if_throttled(&mut self) {
        self.permit.take_if(|_| self.is_throttled);
    }
}

impl Drop for UnauthenticatedPermit {
    fn drop(&mut self) {
        self.state.unauthenticated_requests.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use connection_limiter::ConnectionLimiter;

    use super::*;

    #[tokio::test]
    async fn a_known_certificate_exempts_only_requests_that_use_it() {
        let slot = Arc::new(
            ConnectionLimiter::new(1).admit(std::net::IpAddr::from([127, 0, 0, 1]).into()).await,
        );
        let state = Arc::new(ConnectionState::new(&slot, Arc::new(UnauthenticatedLimiter::new())));
        let is_exempt = |token: Option<&[u8]>, has_certificate: bool| {
            let is_known = || token.is_none() && has_certificate;
            state.admit(token, has_certificate, || 1, is_known).unwrap().is_none()
        };
        assert!(is_exempt(None, true) && state.is_known());
        assert!(!is_exempt(Some(b"Bearer t"), true));
        assert!(!is_exempt(None, false));
    }
}
