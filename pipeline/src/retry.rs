//! Retries requests that conflicted with a concurrent change.
//!
//! When policies or role bindings change, affected requests in flight must be authorized again. A
//! stream of such changes could starve a request, so the changes take a lock, and a request holds
//! the same lock while it is retried.
//!
//! The lock only provides fairness, not safety, so it is a lease that expires if its holder is
//! slow.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{RwLock, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::metrics::SUPERSEDED;
use crate::request::progress::Conflict;
use crate::{CallerRequests, Error, RequestContext, RequestProgress};

/// The maximum number of attempts for a state change whose authorization keeps being invalidated by
/// concurrent changes. Two attempts usually suffice.
const CHANGE_ATTEMPTS_MAX: usize = 8;
/// The maximum number of attempts for a cryptographic operation that conflicts with concurrent
/// changes, and for a state change that was built from outdated data such as an old KEK epoch.
const ATTEMPTS_MAX: usize = 4;

/// How long a request may hold the lock that blocks changes to access rules. This is enough to
/// authorize and propose a change. The lock then expires, so that a slow holder, such as one that
/// generates a key pair, cannot delay a revocation any longer than this.
const LEASE_DURATION: Duration = Duration::from_millis(250);

/// Decides whether to retry a request that conflicted with a concurrent change. Request handlers
/// have no retry loops of their own: the dispatcher calls [`Self::should_retry`] after each failed
/// attempt.
#[derive(Debug, Default)]
pub struct ConflictRetry {
    lease: Option<RulesLease>,
    change_conflicts: usize,
    other_conflicts: usize,
}

impl ConflictRetry {
    /// Starts counting a request's attempts. Drop the returned value right after the last attempt,
    /// because it may hold the lock that blocks changes to access rules.
    pub fn begin(request: &mut RequestContext) -> Self {
        request.progress.conflict = None;
        request.progress.revision = None;
        request.progress.saved_work = None;
        Self::default()
    }

    /// Whether to run the request again after it failed with `error`. If concurrent changes
    /// conflict with it too often, the request fails with an error that clients retry.
    pub async fn should_retry(
        &mut self,
        requests: &CallerRequests,
        request: &mut RequestContext,
        error: &Error,
    ) -> Result<bool, Error> {
        let lock = &requests.shared.rules_lock;
        self.prepare_retry(lock, &mut request.progress, error, request.deadline).await
    }

    async fn prepare_retry(
        &mut self,
        lock: &RulesLock,
        progress: &mut RequestProgress,
        error: &Error,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let superseded = (*error == Error::Superseded).then_some(Conflict::ChangeReadSet);
        let Some(conflict) = progress.conflict.take().or(superseded) else { return Ok(false) };
        match conflict {
            Conflict::ChangeReadSet => {
                SUPERSEDED.inc();
                progress.leaf = None;
                progress.revision = None;
                self.other_conflicts = 0;
                self.change_conflicts += 1;
                if self.change_conflicts == CHANGE_ATTEMPTS_MAX {
                    return Err(Error::too_many_conflicts());
                }
                if !progress.locks_rules && self.lease.as_ref().is_none_or(RulesLease::has_expired)
                {
                    self.lease = Some(lock.exclusive(deadline).await?);
                }
                return Ok(true);
            }
            Conflict::OperationReadSet => {
                SUPERSEDED.inc();
                if self.lease.is_none() {
                    self.lease = Some(lock.shared(deadline).await?);
                }
            }
            Conflict::DenialOverturned | Conflict::StaleInput => {}
        }
        self.other_conflicts += 1;
        if self.other_conflicts < ATTEMPTS_MAX {
            // Forget the failed attempt's audit record. Otherwise the next attempt would count as
            // already audited if it fails before proposing anything to Raft.
            progress.leaf = None;
            progress.is_counted = false;
            Ok(true)
        } else {
            Err(Error::too_many_conflicts())
        }
    }
}

/// A lock that delays changes to policies and role bindings, so that they cannot invalidate a
/// retried request again. Retried cryptographic operations take it in shared mode; state changes
/// take it exclusively.
#[derive(Debug, Default)]
pub(crate) struct RulesLock(Arc<RwLock<()>>);

impl RulesLock {
    pub(crate) async fn exclusive(&self, deadline: Instant) -> Result<RulesLease, Error> {
        RulesLease::acquire(Arc::clone(&self.0).write_owned(), deadline).await
    }

    async fn shared(&self, deadline: Instant) -> Result<RulesLease, Error> {
        RulesLease::acquire(Arc::clone(&self.0).read_owned(), deadline).await
    }
}

/// Holds the lock on changes to access rules until this value is dropped or the lease expires.
#[derive(Debug)]
pub struct RulesLease(oneshot::Sender<()>);

impl RulesLease {
    /// Locks in a task of its own, so that the lease also expires while its request waits for a CPU slot.
    async fn acquire(
        locking: impl Future<Output: Send + 'static> + Send + 'static,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let task = tokio::spawn(async move { timeout_at(deadline, locking).await.map(Self::new) });
        task.await.map_err(|_| Error::ShuttingDown)?.map_err(|_| Error::deadline_passed())
    }

    fn new(guard: impl Send + 'static) -> Self {
        let (sender, dropped) = oneshot::channel();
        tokio::spawn(async move {
            drop(timeout(LEASE_DURATION, dropped).await);
            drop(guard);
        });
        Self(sender)
    }

    fn has_expired(&self) -> bool {
        self.0.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_that_is_not_polled_keeps_the_lock_for_one_lease_only() {
        let lock = RulesLock::default();
        let started = Instant::now();
        let deadline = started + 10 * LEASE_DURATION;
        let first = lock.exclusive(deadline).await.unwrap();
        let mut stalled = Box::pin(lock.exclusive(deadline));
        assert!(futures_util::FutureExt::now_or_never(stalled.as_mut()).is_none());
        tokio::task::yield_now().await;
        drop(first);
        lock.exclusive(deadline).await.unwrap();
        assert_eq!(started.elapsed(), LEASE_DURATION);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_ends_when_it_is_dropped_or_expires() {
        let lock = Arc::new(RwLock::new(()));
        let started = Instant::now();
        drop(RulesLease::new(Arc::clone(&lock).write_owned().await));
        let slow = RulesLease::new(Arc::clone(&lock).write_owned().await);
        assert_eq!(started.elapsed(), Duration::ZERO);
        drop(lock.write().await);
        assert_eq!(started.elapsed(), LEASE_DURATION);
        assert!(slow.0.is_closed());
    }

    #[tokio::test(start_paused = true)]
    async fn each_conflict_has_its_attempt_limit_and_lock_mode() {
        use Conflict::{DenialOverturned, OperationReadSet, StaleInput};
        let unlocked = (true, true);
        let shared = (true, false);
        let exclusive = (false, false);
        for (conflict, error, locks_rules, attempts, last, mode) in [
            (None, Error::Forbidden, false, 1, Ok(false), unlocked),
            (None, Error::Superseded, false, 8, Err(Error::too_many_conflicts()), exclusive),
            (None, Error::Superseded, true, 8, Err(Error::too_many_conflicts()), unlocked),
            (
                Some(OperationReadSet),
                Error::Superseded,
                false,
                4,
                Err(Error::too_many_conflicts()),
                shared,
            ),
            (
                Some(DenialOverturned),
                Error::Superseded,
                false,
                4,
                Err(Error::too_many_conflicts()),
                unlocked,
            ),
            (
                Some(StaleInput),
                Error::Superseded,
                false,
                4,
                Err(Error::too_many_conflicts()),
                unlocked,
            ),
        ] {
            let lock = RulesLock::default();
            let mut retry = ConflictRetry::default();
            let deadline = Instant::now() + LEASE_DURATION;
            for attempt in 1..=attempts {
                let mut progress = RequestProgress {
                    conflict,
                    locks_rules,
                    leaf: Some(7),
                    ..RequestProgress::default()
                };
                let result = retry.prepare_retry(&lock, &mut progress, &error, deadline).await;
                let expected = if attempt < attempts { Ok(true) } else { last.clone() };
                assert_eq!(result, expected, "{conflict:?}, {error:?}, attempt {attempt}");
                if let Ok(is_retried) = result {
                    assert_eq!(progress.leaf.is_none(), is_retried, "{conflict:?}: the receipt");
                }
            }
            let can_read = lock.0.try_read().is_ok();
            let can_write = lock.0.try_write().is_ok();
            assert_eq!((can_read, can_write), mode, "{conflict:?}, {error:?}");
        }
    }
}
