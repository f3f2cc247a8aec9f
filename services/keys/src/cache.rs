//! A cache of unwrapped keys in locked memory, bounded in size and age.
//!
//! The cache never decides whether a key may be used: every operation first checks the key's state,
//! so a disabled key is rejected even while it is cached. A key is evicted when it is disabled. All
//! keys are evicted when the node stops leading, the HSM fails or the node shuts down. [`Turn`]
//! keeps an unwrap that races with an eviction from adding the key again.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crypto::key::Key;
use crypto::{SecretBytes, Vault};
use model::{KeyState, Touched};
use model_types::{Algorithm, KeyId, Version};
use pipeline::{LocalState, Subscriber};
use wrapping::Unwrapper;

use crate::metrics::CACHED_KEYS;

/// How often expired keys are removed from memory.
const SWEEP: Duration = Duration::from_secs(30);

/// How many unwrapped keys are cached, and for how long.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CacheOptions {
    /// The maximum number of cached keys. With 0, every operation unwraps its key in the HSM.
    pub keys: usize,
    pub age: Duration,
}

impl Default for CacheOptions {
    fn default() -> Self {
        Self { keys: 10_000, age: Duration::from_mins(5) }
    }
}

#[derive(Debug)]
pub(crate) struct Cache {
    most: usize,
    age: Duration,
    /// The locked memory that holds the keys, or `None` if caching is off.
    vault: Option<Arc<Vault>>,
    held: Mutex<Held>,
}

#[derive(Debug, Default)]
struct Held {
    keys: HashMap<(KeyId, Version), (Arc<Key>, Instant)>,
    /// The cached key versions in insertion order. The oldest is evicted first.
    order: VecDeque<(KeyId, Version)>,
    turn: Turn,
    closed: bool,
}

/// A counter that increases whenever cached keys are invalidated. A key whose unwrap started before
/// an increase is not cached, because it may have been revoked.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Turn(u64);

impl Held {
    /// Removes entries from both the map and the eviction queue. A leftover queue entry would later
    /// evict a key that was just added.
    fn retain(&mut self, keep: impl Fn(&(KeyId, Version), Instant) -> bool) {
        let Self { keys, order, .. } = self;
        keys.retain(|place, (_, since)| keep(place, *since));
        order.retain(|place| keys.contains_key(place));
    }

    fn push_out(&mut self) {
        if let Some(oldest) = self.order.pop_front() {
            self.keys.remove(&oldest);
        }
    }

    fn end_turn(&mut self) {
        self.turn.0 += 1;
    }
}

impl Cache {
    /// Creates the cache. If the process cannot lock enough memory, the capacity is reduced,
    /// possibly to zero.
    pub(crate) fn new(options: CacheOptions) -> Self {
        let CacheOptions { keys: wanted, age } = options;
        let mut most = wanted;
        let vault = loop {
            if most == 0 {
                break None;
            }
            match Vault::new(most) {
                Ok(vault) => break Some(vault),
                Err(error) => {
                    most /= 2;
                    tracing::warn!(
                        %error,
                        keys = most,
                        "cannot lock enough memory, so fewer unwrapped keys are cached; raise \
                         RLIMIT_MEMLOCK"
                    );
                }
            }
        };
        Self { most, age, vault, held: Mutex::default() }
    }

    pub(crate) fn get(&self, id: KeyId, version: Version) -> Option<Arc<Key>> {
        let held = self.lock();
        match held.keys.get(&(id, version)) {
            Some((key, since)) if since.elapsed() < self.age => Some(Arc::clone(key)),
            Some(_) | None => None,
        }
    }

    /// The current cache generation. Read it before unwrapping a key, and pass it when inserting
    /// the key.
    pub(crate) fn turn(&self) -> Turn {
        self.lock().turn
    }

    /// Caches an unwrapped key unless the cache was invalidated since the given generation. Returns
    /// the key either way.
    pub(crate) fn keep(
        &self,
        turn: Turn,
        (id, version): (KeyId, Version),
        algorithm: Algorithm,
        mut key: SecretBytes,
    ) -> Arc<Key> {
        let shared = |bytes| Arc::new(Key::new(algorithm, bytes));
        let Some(vault) = &self.vault else { return shared(key) };
        let mut held = self.lock();
        if held.turn != turn || held.closed {
            return shared(key);
        }
        while held.order.len() >= self.most {
            held.push_out();
        }
        let key = loop {
            match key.lock_in(vault) {
                Ok(locked) => break shared(locked),
                // Evict other keys until this one fits in locked memory. If it never fits, leave it
                // uncached.
                Err(refused) if held.order.is_empty() => return shared(refused),
                Err(refused) => {
                    key = refused;
                    held.push_out();
                }
            }
        };
        if held.keys.insert((id, version), (Arc::clone(&key), Instant::now())).is_none() {
            held.order.push_back((id, version));
        }
        key
    }

    /// Evicts all versions of a key, after it or one of its versions was disabled or scheduled for
    /// destruction.
    pub(crate) fn drop_key(&self, id: KeyId) {
        let mut held = self.lock();
        held.end_turn();
        held.retain(|(held, _), _| *held != id);
    }

    /// Evicts expired keys and returns how many keys remain.
    fn sweep(&self) -> usize {
        let mut held = self.lock();
        held.retain(|_, since| since.elapsed() < self.age);
        held.keys.len()
    }

    /// Evicts all keys, for example when this node stops leading or its HSM fails.
    pub(crate) fn wipe(&self) {
        let mut held = self.lock();
        held.end_turn();
        held.keys.clear();
        held.order.clear();
    }

    /// Evicts all keys and stops caching new ones.
    fn close(&self) {
        self.wipe();
        self.lock().closed = true;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Held> {
        // Poisoning is harmless here: each update of the map is a single call, so a panic leaves it
        // consistent.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Evicts keys when a change is applied, so that eviction happens on every node and even if the
/// request that made the change was cancelled.
impl Subscriber for Cache {
    fn touched(&self, keys: &[Touched]) {
        for touched in keys {
            match touched {
                Touched::Key(key) if key.state != KeyState::Enabled => self.drop_key(key.id),
                Touched::Version(id) => self.drop_key(*id),
                Touched::Key(_) | Touched::Used(..) => {}
            }
        }
    }

    fn replaced(&self) {
        self.wipe();
    }
}

/// Closes the cache when its maintenance task ends, even by panic or cancellation.
struct Closing<'a>(&'a Cache);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Evicts expired keys, and wipes the cache whenever this node is not the leader or its HSM is
/// unhealthy.
pub(crate) async fn guard(cache: &Cache, local: &LocalState, unwrapper: &Unwrapper) {
    let _closing = Closing(cache);
    let (mut leader, mut health) = (local.watch_leader(), unwrapper.slot().health());
    loop {
        let healthy = health.borrow_and_update().is_healthy();
        if leader.borrow_and_update().is_none_or(|(_, node)| node != local.node_id()) || !healthy {
            cache.wipe();
        }
        CACHED_KEYS.set(cache.sweep());
        let changed = tokio::select! {
            changed = leader.changed() => changed,
            changed = health.changed() => changed,
            () = tokio::time::sleep(SWEEP) => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AES: Algorithm = Algorithm::Aes256Gcm;

    fn key(byte: u8) -> SecretBytes {
        SecretBytes::fill(32, |bytes| {
            bytes.fill(byte);
            Ok::<_, std::convert::Infallible>(())
        })
        .unwrap()
    }

    fn made(keys: usize, age: Duration) -> Cache {
        Cache::new(CacheOptions { keys, age })
    }

    fn put(cache: &Cache, id: u8) {
        cache.keep(cache.turn(), (KeyId([id; 16]), Version::FIRST), AES, key(id));
    }

    fn held(cache: &Cache, id: u8) -> bool {
        cache.get(KeyId([id; 16]), Version::FIRST).is_some()
    }

    #[test]
    fn bounded_in_number_and_age() {
        let cache = made(2, Duration::from_mins(1));
        (1..=3).for_each(|id| put(&cache, id));
        assert_eq!([1, 2, 3].map(|id| held(&cache, id)), [false, true, true], "the oldest left");
        cache.drop_key(KeyId([3; 16]));
        assert!(!held(&cache, 3));
        cache.wipe();
        assert!(!held(&cache, 2));

        let cache = made(2, Duration::ZERO);
        put(&cache, 1);
        assert!(!held(&cache, 1), "too old at once");
        assert_eq!(cache.sweep(), 0, "expired keys must be evicted without a lookup");

        let none = made(0, Duration::from_mins(1));
        put(&none, 1);
        assert!(!held(&none, 1));
    }

    #[test]
    fn a_version_that_was_disabled_leaves_whoever_asked_for_it() {
        let cache = made(2, Duration::from_mins(1));
        (1..=2).for_each(|id| put(&cache, id));
        cache.touched(&[
            Touched::Version(KeyId([1; 16])),
            Touched::Used(KeyId([2; 16]), model_types::Time(1)),
        ]);
        assert_eq!([1, 2].map(|id| held(&cache, id)), [false, true]);
        cache.replaced();
        assert!(!held(&cache, 2), "a snapshot may bring any change");
    }

    #[test]
    fn what_comes_and_goes_pushes_nothing_out() {
        let cache = made(2, Duration::from_mins(1));
        for _ in 0..5 {
            put(&cache, 1);
            cache.drop_key(KeyId([1; 16]));
        }
        put(&cache, 2);
        assert!(held(&cache, 2));
        assert_eq!(cache.lock().order.len(), 1);
    }

    #[test]
    fn a_hit_costs_next_to_nothing() {
        const KEYS: u16 = 1_000;
        let cache = made(10_000, Duration::from_mins(5));
        let id = |number: u16| {
            let mut id = [0; 16];
            id[..2].copy_from_slice(&number.to_be_bytes());
            KeyId(id)
        };
        for number in 0..KEYS {
            cache.keep(cache.turn(), (id(number), Version::FIRST), AES, key(1));
        }
        // Take the median of many rounds, because other processes share this machine.
        let mut rounds: Vec<_> = (0..99)
            .map(|_| {
                let began = Instant::now();
                assert!((0..KEYS).all(|number| cache.get(id(number), Version::FIRST).is_some()));
                began.elapsed() / u32::from(KEYS)
            })
            .collect();
        rounds.sort();
        println!("FIGURE a cache hit = {:?} ({:?} to {:?})", rounds[49], rounds[0], rounds[98]);
        assert!(rounds[49] < Duration::from_micros(2), "{:?}", rounds[49]);
    }

    #[test]
    fn what_was_unwrapped_before_a_wipe_is_not_kept_after_it() {
        let cache = made(2, Duration::from_mins(1));
        let place = (KeyId([1; 16]), Version::FIRST);
        for leave in [Cache::wipe, |cache: &Cache| cache.drop_key(KeyId([1; 16]))] {
            let turn = cache.turn();
            leave(&cache);
            let unwrapped = cache.keep(turn, place, AES, key(1));
            assert_eq!(unwrapped.stored().len(), 32, "the caller must still get the key");
            assert!(!held(&cache, 1));
        }
        cache.close();
        put(&cache, 1);
        assert!(!held(&cache, 1));
    }

    #[test]
    fn a_large_key_makes_room_for_itself() {
        let cache = made(4, Duration::from_mins(1));
        (1..=4).for_each(|id| put(&cache, id));
        let large = SecretBytes::random(200).unwrap();
        cache.keep(cache.turn(), (KeyId([9; 16]), Version::FIRST), AES, large);
        assert!(held(&cache, 9));
        assert!((1..=4).all(|id| !held(&cache, id)), "all of them were in its way");
        let huge = SecretBytes::random(1_000).unwrap();
        cache.keep(cache.turn(), (KeyId([8; 16]), Version::FIRST), AES, huge);
        assert!(!held(&cache, 8), "it does not fit at all");
    }
}
