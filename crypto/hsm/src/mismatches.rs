//! Counts a token's wrong results, repeats the calls that had one, and decides when the token is
//! too unreliable to use.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::error::HsmError;
use crate::fault::Fault;
use crate::lock::lock;
use crate::metrics::MISMATCHES;

/// A token is suspended if this many attempts at one call have a wrong result.
const ATTEMPTS: usize = 3;
/// How long a token stays suspended after its last failure. Each further suspension doubles this.
const SUSPENSION: Duration = Duration::from_secs(10);
const DOUBLINGS_MAX: u32 = 8;
/// How often a token without a wrong result repeats its self-test.
const SELF_TEST_INTERVAL: Duration = Duration::from_mins(1);

/// The wrong results of a token since it was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mismatches {
    pub count: u64,
    /// What the token did wrong the last time.
    pub last_cause: &'static str,
}

#[derive(Default)]
pub(crate) struct MismatchTracker {
    mismatches: watch::Sender<Option<Mismatches>>,
    state: Mutex<Suspicion>,
}

#[derive(Default)]
struct Suspicion {
    /// When the token last passed its self-test.
    passed_at: Option<Instant>,
    /// Until this time, the health check includes a self-test.
    tested_until: Option<Instant>,
    /// The end and the cause of the last suspension.
    suspension: Option<(Instant, &'static str)>,
    doublings: u32,
}

impl MismatchTracker {
    /// Runs `attempt` until its result passes the checks. Suspends the token if it never does.
    pub(crate) fn retry<T>(
        &self,
        mut attempt: impl FnMut() -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        for _ in 1..ATTEMPTS {
            match attempt() {
                Err(Fault::Mismatch(cause)) => self.count(cause),
                result => return result,
            }
        }
        match attempt() {
            Err(Fault::Mismatch(cause)) => {
                self.suspend(cause);
                Err(HsmError::Mismatch(cause).into())
            }
            result => result,
        }
    }

    /// Counts a wrong result, and takes the token out of use for a while.
    pub(crate) fn suspend(&self, cause: &'static str) {
        self.count(cause);
        lock(&self.state).suspend(Instant::now(), cause);
    }

    /// Fails while the token is suspended.
    pub(crate) fn check_not_suspended(&self) -> Result<(), HsmError> {
        lock(&self.state).cause(Instant::now()).map(HsmError::Mismatch).map_or(Ok(()), Err)
    }

    pub(crate) fn request_self_test(&self) {
        lock(&self.state).tested_until = Some(Instant::now() + SUSPENSION);
    }

    /// A restart forgets a suspension, so the first self-test is due at once.
    pub(crate) fn is_self_test_due(&self) -> bool {
        lock(&self.state).passed_at.is_none_or(|at| at.elapsed() >= SELF_TEST_INTERVAL)
    }

    pub(crate) fn self_test_passed(&self) {
        lock(&self.state).passed_at = Some(Instant::now());
    }

    /// A suspended token is tested all the time, so it stays suspended while its fault lasts.
    pub(crate) fn is_suspected(&self) -> bool {
        let now = Instant::now();
        let state = lock(&self.state);
        state.cause(now).is_some() || state.tested_until.is_some_and(|until| now < until)
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Mismatches>> {
        self.mismatches.subscribe()
    }

    fn count(&self, cause: &'static str) {
        if self.check_not_suspended().is_ok() {
            tracing::error!(cause, "the token returned a wrong result, which was discarded");
        }
        MISMATCHES.inc();
        self.request_self_test();
        self.mismatches.send_modify(|mismatches| {
            let count = mismatches.map_or(0, |earlier| earlier.count) + 1;
            *mismatches = Some(Mismatches { count, last_cause: cause });
        });
    }
}

impl Suspicion {
    fn suspend(&mut self, now: Instant, cause: &'static str) {
        if self.suspension.is_some_and(|(end, _)| end <= now) {
            self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
        }
        self.suspension = Some((now + SUSPENSION * (1 << self.doublings), cause));
    }

    /// Returns why the token is suspended, if it is.
    fn cause(&self, now: Instant) -> Option<&'static str> {
        self.suspension.filter(|(end, _)| now < *end).map(|(_, cause)| cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_extends_a_suspension_and_a_relapse_doubles_it() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut state = Suspicion::default();
        assert_eq!(state.cause(start), None);
        state.suspend(at(0), "first");
        state.suspend(at(5), "second");
        assert_eq!((state.cause(at(14)), state.cause(at(15))), (Some("second"), None));
        state.suspend(at(100), "third");
        assert_eq!((state.cause(at(119)), state.cause(at(120))), (Some("third"), None));
    }
}
