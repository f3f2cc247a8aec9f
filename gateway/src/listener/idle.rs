//! Idle timeouts for client connections.
//!
//! Load balancers keep idle connections for up to ten minutes, and return 502 if a node closes one
//! that they are about to use. Authenticated connections therefore get a long timeout, while
//! unauthenticated ones and incomplete request heads get a short one. hyper cannot do this: it has
//! one timer for HTTP/1.1 and none for HTTP/2.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

#[derive(Clone, Copy, Debug)]
pub(super) struct IdleTimeouts {
    /// The idle timeout for connections that have had an authenticated request.
    pub(super) authenticated: Duration,
    /// The timeout for unauthenticated connections, and for any incomplete request head.
    pub(super) unauthenticated: Duration,
    /// The timeout for unauthenticated connections while the listener is nearly full.
    pub(super) throttled: Duration,
}

/// How much capacity the listener has left for new connections.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Headroom {
    Enough,
    Little,
    None,
}

impl Headroom {
    pub(super) fn new(free: usize, max: usize) -> Self {
        match free {
            0 => Self::None,
            free if free <= max / 10 => Self::Little,
            _ => Self::Enough,
        }
    }
}

/// What an idle connection is waiting to receive.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum IdlePhase {
    Request,
    /// The connection is waiting for the rest of a partly received request header. Not used for
    /// HTTP/2.
    Head,
}

impl IdleTimeouts {
    fn select(&self, is_known: bool, phase: IdlePhase, headroom: Headroom) -> Duration {
        match (is_known, phase, headroom) {
            (true, IdlePhase::Request, Headroom::Enough | Headroom::Little) => self.authenticated,
            (true, _, _) | (false, _, Headroom::Enough) => self.unauthenticated,
            (false, _, Headroom::Little | Headroom::None) => self.throttled,
        }
    }
}

#[derive(Debug)]
struct ActivityState {
    /// The number of requests whose responses are not completely written.
    active_requests: usize,
    phase: IdlePhase,
    since: Instant,
}

/// Tracks whether a connection is idle, and since when.
#[derive(Clone, Debug)]
pub(super) struct Activity(Arc<Mutex<ActivityState>>);

impl Activity {
    pub(super) fn new() -> Self {
        let phase = IdlePhase::Request;
        let since = Instant::now();
        Self(Arc::new(Mutex::new(ActivityState { active_requests: 0, phase, since })))
    }

    /// Starts the timeout for receiving complete request headers, if the connection was idle until
    /// these bytes arrived.
    pub(super) fn record_bytes(&self) {
        let mut state = self.state();
        if state.active_requests == 0 && state.phase == IdlePhase::Request {
            (state.phase, state.since) = (IdlePhase::Head, Instant::now());
        }
    }

    pub(super) fn request(&self) -> ActiveRequest {
        let mut state = self.state();
        if state.active_requests == 0 && state.phase == IdlePhase::Request {
            state.since = Instant::now();
        }
        state.active_requests += 1;
        ActiveRequest(self.clone())
    }

    /// Completes when the connection has timed out, and returns what the connection was waiting to
    /// receive. This future checks periodically, which avoids waking its task for every request.
    pub(super) async fn timed_out(
        &self,
        limits: IdleTimeouts,
        is_known: impl Fn() -> bool,
        headroom: impl Fn() -> Headroom,
    ) -> IdlePhase {
        loop {
            let pause = {
                let state = self.state();
                let limit = limits.select(is_known(), state.phase, headroom());
                let remaining = limit.saturating_sub(state.since.elapsed());
                match state.active_requests {
                    0 if remaining.is_zero() => return state.phase,
                    // When the listener is nearly full, also time out an unauthenticated client
                    // that does not read its response, because it occupies a connection that others
                    // need.
                    _ if remaining.is_zero() && !is_known() && headroom() != Headroom::Enough => {
                        return IdlePhase::Request;
                    }
                    0 => remaining.min(limits.throttled),
                    _ => limits.throttled,
                }
            };
            sleep(pause).await;
        }
    }

    fn state(&self) -> MutexGuard<'_, ActivityState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard that keeps the connection from counting as idle until the response is complete.
#[derive(Debug)]
pub(super) struct ActiveRequest(Activity);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.active_requests -= 1;
        (state.phase, state.since) = (IdlePhase::Request, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_connections_time_out_sooner() {
        let limits = IdleTimeouts {
            authenticated: Duration::from_secs(620),
            unauthenticated: Duration::from_secs(75),
            throttled: Duration::from_secs(10),
        };
        let headrooms = [(1000, Headroom::Enough), (100, Headroom::Little), (0, Headroom::None)];
        for (is_known, phase, expected) in [
            (true, IdlePhase::Request, [620, 620, 75]),
            (true, IdlePhase::Head, [75, 75, 75]),
            (false, IdlePhase::Request, [75, 10, 10]),
            (false, IdlePhase::Head, [75, 10, 10]),
        ] {
            for ((free, headroom), seconds) in headrooms.into_iter().zip(expected) {
                assert_eq!(Headroom::new(free, 1000), headroom);
                let limit = limits.select(is_known, phase, headroom);
                assert_eq!(limit.as_secs(), seconds, "{is_known} {phase:?} {headroom:?}");
            }
        }
    }
}
