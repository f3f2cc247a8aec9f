//! Limits concurrent Kubernetes token reviews and tracks their failures. Unauthenticated clients
//! can trigger reviews, so each address gets only part of the capacity.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use model::Issuer;
use model_types::{Name, Revision};
use pipeline::{Error, RequestContext};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::metrics::REVIEW_FAILURES;

const CONCURRENT_MAX: usize = 32;
const CONCURRENT_PER_ADDRESS_MAX: usize = 4;

#[derive(Debug)]
pub struct ReviewLimiter {
    all: Semaphore,
    /// Per-address concurrency limits, indexed by one byte of the client address's hash.
    queues: Vec<Semaphore>,
    hash: RandomState,
    /// Why the last review of an issuer failed, and the revision of its configuration at that time.
    failures: Mutex<BTreeMap<Name, (Revision, String)>>,
}

impl Default for ReviewLimiter {
    fn default() -> Self {
        let queues = (0..=u8::MAX).map(|_| Semaphore::new(CONCURRENT_PER_ADDRESS_MAX)).collect();
        Self {
            all: Semaphore::new(CONCURRENT_MAX),
            queues,
            hash: RandomState::new(),
            failures: Mutex::default(),
        }
    }
}

impl ReviewLimiter {
    /// Records the result of a Kubernetes token review. Only the first of consecutive failures is
    /// logged, so that unauthenticated clients cannot flood the log.
    pub(crate) fn record(&self, issuer: &Issuer, failure: Option<String>) {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = failures.remove(&issuer.name).filter(|it| it.0 == issuer.configured);
        if let Some(error) = failure {
            REVIEW_FAILURES.inc();
            if previous.is_none() {
                tracing::warn!(issuer = %issuer.name, error, "Kubernetes cannot review tokens, so logins fail");
            }
            failures.insert(issuer.name.clone(), (issuer.configured, error));
        }
    }

    pub(crate) fn last_failure(&self, issuer: &Issuer) -> Option<String> {
        let failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.get(&issuer.name).filter(|it| it.0 == issuer.configured).map(|it| it.1.clone())
    }

    pub(crate) async fn acquire(
        &self,
        request: &RequestContext,
    ) -> Result<[SemaphorePermit<'_>; 2], Error> {
        self.acquire_for(request.origin.source, request.deadline).await.ok_or_else(|| {
            Error::RateLimited(
                "too many logins are waiting for a Kubernetes token review: try again later".into(),
            )
        })
    }

    /// Waits for the permits of one review. Returns `None` if the deadline passes first.
    pub async fn acquire_for(
        &self,
        source: Option<IpAddr>,
        deadline: Instant,
    ) -> Option<[SemaphorePermit<'_>; 2]> {
        let both = async {
            Some([self.queue(source).acquire().await.ok()?, self.all.acquire().await.ok()?])
        };
        timeout_at(deadline, both).await.ok()?
    }

    fn queue(&self, source: Option<IpAddr>) -> &Semaphore {
        &self.queues[usize::from(self.hash.hash_one(source).to_le_bytes()[0])]
    }
}
