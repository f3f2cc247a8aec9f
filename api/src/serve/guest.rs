//! One connection: whether its callers are known, and what it may take while they are not.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use connection_limiter::Place;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::Instant;

use super::callers::Callers;
use super::strangers::{Asking, NoRoom, Strangers};

/// While room is short: after so many refusals a connection is read slowly. A balancer's new
/// connection may begin with a few.
const REFUSALS_FREE: usize = 4;
/// After so many it is closed, with the answers that it may never have read.
const REFUSALS_MAX: usize = 256;
/// What HTTP/2 counts for a header besides its name and value (RFC 9113 section 6.5.2).
const HEADER_OVERHEAD: usize = 32;

#[derive(Debug)]
pub(super) struct Guest {
    /// Requests may outlive their connection, and must not keep its place.
    place: Weak<Place>,
    /// The connection is to take no more requests.
    pub(super) last: Notify,
    /// The client certificate is about to expire, so the next response is the last.
    pub(super) is_expiring: AtomicBool,
    strangers: Arc<Strangers>,
    is_known: AtomicBool,
    /// A keyed hash of the credential that was known last, so that the state is not asked each time.
    credential: AtomicU64,
    hasher: RandomState,
    in_lane: AtomicUsize,
    refusals: AtomicUsize,
    paused_until: Mutex<Option<Instant>>,
}

/// The place of a stranger's request in their lane.
#[derive(Debug)]
pub(super) struct InLane {
    pub(super) is_hurried: bool,
    guest: Arc<Guest>,
    permit: Option<OwnedSemaphorePermit>,
}

/// How a connection is read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    Freely,
    InSips,
    NotBefore(Instant),
}

impl Guest {
    pub(super) fn new(place: &Arc<Place>, strangers: Arc<Strangers>) -> Self {
        Self {
            place: Arc::downgrade(place),
            last: Notify::new(),
            is_expiring: false.into(),
            strangers,
            is_known: false.into(),
            credential: 0.into(),
            hasher: RandomState::new(),
            in_lane: 0.into(),
            refusals: 0.into(),
            paused_until: Mutex::default(),
        }
    }

    /// `None` for a known caller. Each request is judged by itself: a balancer mixes them.
    pub(super) fn admit(
        self: &Arc<Self>,
        head: &Parts,
        certificates: &[Vec<u8>],
        callers: &dyn Callers,
    ) -> Result<Option<InLane>, NoRoom> {
        let has_credential = head.headers.contains_key(AUTHORIZATION) || !certificates.is_empty();
        if has_credential && self.recognises(&head.headers, certificates, callers) {
            return Ok(None);
        }
        let headers = head
            .headers
            .iter()
            .map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD);
        let target = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
        let permit = self.strangers.admit(Asking {
            has_credential,
            head_bytes: target + headers.sum::<usize>(),
            beside: self.in_lane.load(Relaxed),
            refusals: self.refusals.load(Relaxed),
        })?;
        self.in_lane.fetch_add(1, Relaxed);
        // Not only when it is refused: until then the next ones would be read.
        self.pause_if_due();
        Ok(Some(InLane {
            is_hurried: self.strangers.is_short(),
            guest: Arc::clone(self),
            permit: Some(permit),
        }))
    }

    fn recognises(
        &self,
        headers: &HeaderMap,
        certificates: &[Vec<u8>],
        callers: &dyn Callers,
    ) -> bool {
        // No header stands for the certificates, which do not change on a connection.
        let hash = self.hasher.hash_one(headers.get(AUTHORIZATION).map(HeaderValue::as_bytes));
        if self.credential.load(Relaxed) == hash {
            return true;
        }
        let is_known = callers.knows(headers, certificates);
        if is_known {
            self.credential.store(hash, Relaxed);
            self.mark_known();
        }
        is_known
    }

    pub(super) fn is_known(&self) -> bool {
        self.is_known.load(Relaxed)
    }

    pub(super) fn mark_known(&self) {
        if !self.is_known() {
            self.is_known.store(true, Relaxed);
            self.refusals.store(0, Relaxed);
            if let Some(place) = self.place.upgrade() {
                place.mark_known();
            }
        }
    }

    pub(super) fn answered(&self, status: StatusCode) {
        if status == StatusCode::UNAUTHORIZED {
            // The credential may have been revoked.
            self.credential.store(0, Relaxed);
        }
        if !status.is_client_error() || self.is_known() || !self.strangers.is_short() {
            return;
        }
        let refusals = self.refusals.fetch_add(1, Relaxed) + 1;
        self.pause_if_due();
        if refusals == REFUSALS_MAX {
            self.last.notify_one();
        }
    }

    fn pause_if_due(&self) {
        if self.refusals.load(Relaxed) > REFUSALS_FREE && self.strangers.is_short() {
            *self.paused_until.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(self.strangers.pace());
        }
    }

    pub(super) fn reading(&self) -> Reading {
        if self.is_known() || !self.strangers.is_short() {
            return Reading::Freely;
        }
        let paused = *self.paused_until.lock().unwrap_or_else(PoisonError::into_inner);
        paused.filter(|until| *until > Instant::now()).map_or(Reading::InSips, Reading::NotBefore)
    }
}

impl InLane {
    /// Answers that nobody takes can make room short, and can not fill the lane: from then on they count
    /// for their connection only.
    pub(super) fn answered(mut self) -> Self {
        self.permit.take_if(|_| self.is_hurried);
        self
    }
}

impl Drop for InLane {
    fn drop(&mut self) {
        self.guest.in_lane.fetch_sub(1, Relaxed);
    }
}
