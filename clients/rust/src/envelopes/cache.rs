//! A bounded cache of data keys. It does no I/O, and takes the time as an argument.
//!
//! An entry exists from the moment that its key is requested. Concurrent calls therefore wait for
//! the same request, and their uses are counted before the key arrives.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use foldhash::fast::RandomState;
use tokio::sync::SetOnce;

use crate::Error;
use crate::credential::CredentialId;
use crate::formats::envelope::EnvelopeCipher;

/// Far below the 2^32 messages that NIST SP 800-38D allows for one AES-GCM key with random nonces.
const USES_MAX: u32 = 1_000_000;

/// The bounds of a data key cache.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct CacheLimits {
    /// How long a data key is used after it was requested.
    pub max_age: Duration,
    /// How many messages a data key encrypts or decrypts before the cluster is asked again. It must
    /// be from 1 to 1,000,000.
    pub max_uses: u32,
    /// How many data keys are kept. The oldest is evicted first.
    pub max_entries: usize,
}

impl CacheLimits {
    /// The limits of a cache that lives for one call, and only merges the items of that call.
    pub(super) const ONE_CALL: Self =
        Self { max_age: Duration::MAX, max_uses: USES_MAX, max_entries: usize::MAX };

    /// Allows 10,000 uses of each data key, and 10,000 entries.
    pub const fn new(max_age: Duration) -> Self {
        Self { max_age, max_uses: 10_000, max_entries: 10_000 }
    }

    pub(super) fn checked(self) -> Result<Self, Error> {
        let Self { max_age, max_uses, max_entries } = self;
        Err(Error::Local(if max_age.is_zero() {
            "max_age must be positive".to_owned()
        } else if !(1..=USES_MAX).contains(&max_uses) {
            format!("max_uses must be from 1 to {USES_MAX}, not {max_uses}")
        } else if max_entries == 0 {
            "max_entries must be at least 1".to_owned()
        } else {
            return Ok(self);
        }))
    }
}

/// A time on two clocks, because the monotonic one stops while the machine is suspended, and the
/// other can be set back.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Timestamp {
    pub(super) monotonic: Instant,
    wall: SystemTime,
}

impl Timestamp {
    #[expect(clippy::disallowed_methods, reason = "the client has no injected clock")]
    pub(super) fn now() -> Self {
        Self { monotonic: Instant::now(), wall: SystemTime::now() }
    }

    fn since(self, earlier: Self) -> Duration {
        let on_wall_clock = self.wall.duration_since(earlier.wall).unwrap_or_default();
        on_wall_clock.max(self.monotonic.saturating_duration_since(earlier.monotonic))
    }
}

/// Everything on which the cluster's decision about a data key depends.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(super) struct KeyRequest<'a> {
    pub(super) credential: CredentialId,
    pub(super) namespace: Cow<'a, str>,
    pub(super) key: Cow<'a, str>,
    pub(super) aad: Cow<'a, [u8]>,
    pub(super) context: Cow<'a, [u8]>,
    /// The data key to decrypt, or `None` for a new one.
    pub(super) wrapped: Option<Cow<'a, [u8]>>,
    pub(super) accept_compromised: bool,
}

impl KeyRequest<'_> {
    fn to_static(&self) -> KeyRequest<'static> {
        KeyRequest {
            credential: self.credential,
            namespace: self.namespace.to_string().into(),
            key: self.key.to_string().into(),
            aad: self.aad.to_vec().into(),
            context: self.context.to_vec().into(),
            wrapped: self.wrapped.as_ref().map(|wrapped| wrapped.to_vec().into()),
            accept_compromised: self.accept_compromised,
        }
    }
}

/// A data key that the cluster has returned.
pub(super) struct CachedKey {
    pub(super) cipher: EnvelopeCipher,
    pub(super) wrapped: Vec<u8>,
    /// The name of the key that wraps it.
    pub(super) key_name: String,
}

/// One request for a data key, and later its result.
pub(super) struct Entry {
    pub(super) request: Arc<KeyRequest<'static>>,
    pub(super) requested_at: Timestamp,
    pub(super) result: SetOnce<Result<CachedKey, Error>>,
    sequence: u64,
    is_evicted: AtomicBool,
}

impl Entry {
    pub(super) fn key(&self) -> Option<&CachedKey> {
        self.result.get()?.as_ref().ok()
    }

    fn has_failed(&self) -> bool {
        matches!(self.result.get(), Some(Err(_)))
    }
}

/// The entry that serves a [`KeyRequest`] now.
struct Current {
    entry: Arc<Entry>,
    uses: u32,
    /// The entry that will replace it. A failed renewal stays here, so that it is not repeated.
    renewal: Option<Arc<Entry>>,
}

#[derive(Default)]
struct State {
    /// The position of each request in `by_age`.
    sequences: HashMap<Arc<KeyRequest<'static>>, u64, RandomState>,
    by_age: BTreeMap<u64, Current>,
    next_sequence: u64,
}

pub(super) struct KeyCache {
    limits: CacheLimits,
    state: Mutex<State>,
}

/// The result of [`KeyCache::reserve`].
#[derive(Default)]
pub(super) struct Reservation {
    /// One entry for each request, in order.
    pub(super) entries: Vec<Arc<Entry>>,
    /// The new entries, which the caller must send to the cluster and complete.
    pub(super) missing: Vec<Arc<Entry>>,
    /// Like `missing`, but no call needs them yet.
    pub(super) renewals: Vec<Arc<Entry>>,
}

impl KeyCache {
    pub(super) fn new(limits: CacheLimits) -> Self {
        Self { limits, state: Mutex::default() }
    }

    /// Counts one use and returns the entry, if its key has arrived and needs no renewal.
    pub(super) fn hit(&self, request: &KeyRequest<'_>, now: Timestamp) -> Option<Arc<Entry>> {
        let mut state = self.state();
        let current = state.current(request)?;
        let is_hit = current.entry.key().is_some()
            && current.uses < self.limits.max_uses
            && !self.is_close_to_expiry(&current.entry, now);
        is_hit.then(|| {
            current.uses += 1;
            current.entry.clone()
        })
    }

    /// Counts one use for each request, and creates the entries that are missing or need renewal.
    pub(super) fn reserve(&self, requests: &[&KeyRequest<'_>], now: Timestamp) -> Reservation {
        let mut reservation = Reservation::default();
        let mut state = self.state();
        for request in requests {
            let entry = self.reserve_one(&mut state, request, now, &mut reservation);
            reservation.entries.push(entry);
        }
        // Only now, so that a page with more keys than the cache holds still asks once for each.
        while let Some((_, oldest)) = state.by_age.first_key_value() {
            let is_expired = |entry| !self.is_fresh(entry, now);
            let is_useless =
                is_expired(&oldest.entry) && oldest.renewal.as_deref().is_none_or(is_expired);
            if !is_useless && state.by_age.len() <= self.limits.max_entries {
                break;
            }
            let request = oldest.entry.request.clone();
            state.remove(&request);
        }
        reservation
    }

    fn reserve_one(
        &self,
        state: &mut State,
        request: &KeyRequest<'_>,
        now: Timestamp,
        reservation: &mut Reservation,
    ) -> Arc<Entry> {
        state.next_sequence += 1;
        let sequence = state.next_sequence;
        let new_entry = |request| {
            let is_evicted = AtomicBool::new(false);
            Arc::new(Entry {
                request,
                requested_at: now,
                result: SetOnce::new(),
                sequence,
                is_evicted,
            })
        };
        let renewal = match state.current(request) {
            Some(current)
                if self.is_fresh(&current.entry, now) && current.uses < self.limits.max_uses =>
            {
                current.uses += 1;
                if current.renewal.is_none()
                    && current.entry.key().is_some()
                    && self.is_close_to_expiry(&current.entry, now)
                {
                    let renewal = current.renewal.insert(new_entry(current.entry.request.clone()));
                    reservation.renewals.push(renewal.clone());
                }
                return current.entry.clone();
            }
            Some(current) => current.renewal.take().filter(|renewal| self.is_fresh(renewal, now)),
            None => None,
        };
        let entry = renewal.unwrap_or_else(|| {
            let entry = new_entry(Arc::new(request.to_static()));
            reservation.missing.push(entry.clone());
            entry
        });
        state.insert(Current { entry: entry.clone(), uses: 1, renewal: None });
        entry
    }

    /// Stores the cluster's response, and wakes the calls that wait for it.
    pub(super) fn complete(&self, entry: &Arc<Entry>, result: Result<CachedKey, Error>) {
        let mut state = self.state();
        if entry.result.set(result).is_err() {
            return;
        }
        let Some(current) = state.current(&entry.request) else { return };
        let is_same = |other| Arc::ptr_eq(other, entry);
        if entry.has_failed() && is_same(&current.entry) {
            state.remove(&entry.request);
        } else if !entry.has_failed() && current.renewal.as_ref().is_some_and(is_same) {
            state.insert(Current { entry: entry.clone(), uses: 0, renewal: None });
        }
    }

    /// Returns whether an entry may serve a call that began after its request.
    pub(super) fn is_fresh(&self, entry: &Entry, now: Timestamp) -> bool {
        now.since(entry.requested_at) < self.limits.max_age
            && !entry.has_failed()
            && !entry.is_evicted.load(Ordering::Relaxed)
    }

    /// Removes the matching entries with their renewals. Later responses do not put them back.
    pub(super) fn evict(&self, matches: impl Fn(&Entry) -> bool) {
        let State { sequences, by_age, .. } = &mut *self.state();
        for (_, evicted) in by_age.extract_if(.., |_, current| matches(&current.entry)) {
            sequences.remove(&evicted.entry.request);
            evicted.entry.is_evicted.store(true, Ordering::Relaxed);
        }
    }

    fn is_close_to_expiry(&self, entry: &Entry, now: Timestamp) -> bool {
        now.since(entry.requested_at) >= self.limits.max_age / 4 * 3
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn current(&mut self, request: &KeyRequest<'_>) -> Option<&mut Current> {
        // Shorten the lifetime of the map's keys, so that a borrowed request can be looked up.
        let sequences: &HashMap<Arc<KeyRequest<'_>>, u64, _> = &self.sequences;
        self.by_age.get_mut(sequences.get(request)?)
    }

    fn insert(&mut self, current: Current) {
        let Entry { request, sequence, .. } = &*current.entry;
        if let Some(replaced) = self.sequences.insert(request.clone(), *sequence) {
            self.by_age.remove(&replaced);
        }
        self.by_age.insert(*sequence, current);
    }

    fn remove(&mut self, request: &KeyRequest<'static>) {
        if let Some(sequence) = self.sequences.remove(request) {
            self.by_age.remove(&sequence);
        }
    }
}

impl fmt::Debug for KeyCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyCache").field("limits", &self.limits).finish_non_exhaustive()
    }
}
