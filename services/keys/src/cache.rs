//! A cache of unwrapped keys in locked memory, bounded in size and age.
//!
//! The cache never decides whether a key may be used: every operation first checks the key's state,
//! so a disabled key is rejected even while it is cached. A key is evicted when it is disabled. All
//! keys are evicted when the node stops leading or loses the leader, when the HSM fails, and at
//! shutdown. [`CacheGeneration`] keeps an unwrap that races with an eviction from adding the key
//! again. A request may also begin its unwrap after the eviction, so the cache accepts no keys until
//! the node may keep them again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crypto::LockedMemory;
use crypto::key::Key;
use model::{Change, ClusterChange, KeyNotification, KeyState, Receipt};
use model_types::{KeyId, NodeId, Version};
use pipeline::{LocalState, Subscriber};
use tokio::sync::Notify;
use wrapping::Unwrapper;

use crate::metrics::CACHED_KEYS;

/// How often expired keys are removed from memory.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
/// How many recently used keys one eviction may skip. The state machine may be waiting for the lock.
const SECOND_CHANCES_MAX: usize = 64;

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
pub(crate) struct KeyCache {
    capacity: usize,
    age: Duration,
    /// The locked memory that holds the keys, or `None` if caching is off.
    memory: Option<Arc<LockedMemory>>,
    entries: Mutex<CacheEntries>,
    /// Wakes the eviction task when the `serve_on` setting may have changed.
    settings_changed: Notify,
}

#[derive(Debug, Default)]
struct CacheEntries {
    /// Sorted, so that the versions of one key can be found without a scan.
    keys: BTreeMap<(KeyId, Version), CacheEntry>,
    /// The eviction queue: every cached key version, by its position.
    order: BTreeMap<u64, (KeyId, Version)>,
    next_position: u64,
    generation: CacheGeneration,
    closed: bool,
}

#[derive(Debug)]
struct CacheEntry {
    key: Arc<Key>,
    /// Using a key never changes this time, so it never extends the key's maximum age.
    unwrapped_at: Instant,
    position: u64,
    /// Whether the key was used since it got its position in the eviction queue.
    was_used: bool,
}

/// A counter that increases whenever cached keys are invalidated. A key whose unwrap started before
/// an increase is not cached, because it may have been revoked.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct CacheGeneration(u64);

impl CacheEntries {
    /// Adds a key version that is not cached, at the end of the eviction queue.
    fn push(&mut self, id: (KeyId, Version), key: Arc<Key>, unwrapped_at: Instant) {
        let position = self.next_position;
        self.next_position += 1;
        self.keys.insert(id, CacheEntry { key, unwrapped_at, position, was_used: false });
        self.order.insert(position, id);
        CACHED_KEYS.set(self.keys.len());
    }

    fn remove(&mut self, id: (KeyId, Version)) -> Option<CacheEntry> {
        let entry = self.keys.remove(&id)?;
        self.order.remove(&entry.position);
        CACHED_KEYS.set(self.keys.len());
        Some(entry)
    }

    fn retain(&mut self, keep: impl Fn(&CacheEntry) -> bool) {
        let Self { keys, order, .. } = self;
        keys.retain(|_, entry| {
            let is_kept = keep(entry);
            if !is_kept {
                order.remove(&entry.position);
            }
            is_kept
        });
        CACHED_KEYS.set(keys.len());
    }

    /// Evicts the first key in the queue that was not used recently. The used keys before it move
    /// to the end of the queue (the second-chance algorithm).
    fn evict_one(&mut self) {
        for skipped in 0..=SECOND_CHANCES_MAX {
            let Some((_, id)) = self.order.pop_first() else { return };
            match self.remove(id) {
                Some(entry) if entry.was_used && skipped < SECOND_CHANCES_MAX => {
                    self.push(id, entry.key, entry.unwrapped_at);
                }
                Some(_) | None => return,
            }
        }
    }

    fn next_generation(&mut self) {
        self.generation.0 += 1;
    }
}

impl KeyCache {
    /// Creates the cache. If the process cannot lock enough memory, the capacity is reduced,
    /// possibly to zero.
    pub(crate) fn new(options: CacheOptions) -> Self {
        let CacheOptions { keys: wanted, age } = options;
        let mut capacity = wanted;
        let memory = loop {
            if capacity == 0 {
                break None;
            }
            match LockedMemory::new(capacity) {
                Ok(memory) => break Some(memory),
                Err(error) => {
                    capacity /= 2;
                    tracing::warn!(
                        %error,
                        keys = capacity,
                        "cannot lock enough memory, so fewer unwrapped keys are cached; raise \
                         RLIMIT_MEMLOCK"
                    );
                }
            }
        };
        Self { capacity, age, memory, entries: Mutex::default(), settings_changed: Notify::new() }
    }

    pub(crate) fn get(&self, id: KeyId, version: Version) -> Option<Arc<Key>> {
        let mut entries = self.lock();
        let entry = entries.keys.get_mut(&(id, version))?;
        entry.was_used = entry.unwrapped_at.elapsed() < self.age;
        entry.was_used.then(|| Arc::clone(&entry.key))
    }

    /// Returns a counter of cache invalidations. Read it before unwrapping a key and pass it to
    /// `insert`, which does not cache the key if an invalidation happened in between.
    pub(crate) fn generation(&self) -> CacheGeneration {
        self.lock().generation
    }

    /// Caches an unwrapped key unless the cache was invalidated since the given generation. Returns
    /// the key either way.
    pub(crate) fn insert(
        &self,
        generation: CacheGeneration,
        (id, version): (KeyId, Version),
        mut key: Key,
    ) -> Arc<Key> {
        let Some(memory) = &self.memory else { return Arc::new(key) };
        let mut entries = self.lock();
        if entries.generation != generation || entries.closed {
            return Arc::new(key);
        }
        entries.remove((id, version));
        while entries.order.len() >= self.capacity {
            entries.evict_one();
        }
        let key = loop {
            match key.lock_in(memory) {
                Ok(locked) => break Arc::new(locked),
                // Evict other keys until this one fits in locked memory. If it never fits, leave it
                // uncached.
                Err(unlocked) if entries.order.is_empty() => return Arc::new(unlocked),
                Err(unlocked) => {
                    key = unlocked;
                    entries.evict_one();
                }
            }
        };
        entries.push((id, version), Arc::clone(&key), Instant::now());
        key
    }

    /// Evicts all versions of a key, after it or one of its versions was disabled or scheduled for
    /// destruction.
    pub(crate) fn drop_key(&self, id: KeyId) {
        let mut entries = self.lock();
        entries.next_generation();
        let versions = (id, Version(0))..=(id, Version(u32::MAX));
        let cached: Vec<_> = entries.keys.range(versions).map(|(version, _)| *version).collect();
        for version in cached {
            entries.remove(version);
        }
    }

    /// Evicts expired keys and returns how many keys remain.
    fn sweep(&self) -> usize {
        let mut entries = self.lock();
        entries.retain(|entry| entry.unwrapped_at.elapsed() < self.age);
        entries.keys.len()
    }

    /// Evicts all keys, for example when this node stops leading or its HSM fails.
    pub(crate) fn wipe(&self) {
        let mut entries = self.lock();
        entries.next_generation();
        entries.retain(|_| false);
    }

    /// Stops caching new keys, and evicts all keys.
    fn close(&self) {
        self.lock().closed = true;
        self.wipe();
    }

    /// Opens, wipes or closes the cache, given the previous and the current leader as in
    /// [`may_keep_keys`].
    fn follow_leader(
        &self,
        node: NodeId,
        leaders: [Option<(u64, NodeId)>; 2],
        serves_on_any: bool,
    ) {
        let [_, now] = leaders;
        if !may_keep_keys(node, [now, now], serves_on_any) {
            return self.close();
        }
        if !may_keep_keys(node, leaders, serves_on_any) {
            self.wipe();
        }
        self.lock().closed = false;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, CacheEntries> {
        // Poisoning is harmless here: a key that a panic leaves out of the eviction queue is still
        // revoked and still expires.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Evicts keys when a change is applied, so that eviction happens on every node and even if the
/// request that made the change was cancelled.
impl Subscriber for KeyCache {
    fn applied(&self, change: &Change, _: &Receipt) {
        if matches!(
            change,
            Change::Cluster(
                ClusterChange::PatchServeOn(_)
                    | ClusterChange::PatchProtocolSettings(_)
                    | ClusterChange::PatchPreferredZone(_)
                    | ClusterChange::PatchBackupBeforeUse(_)
                    | ClusterChange::PatchKeyProtection(_)
            )
        ) {
            self.wipe();
            self.settings_changed.notify_one();
        }
    }

    fn touched(&self, keys: &[KeyNotification]) {
        for notification in keys {
            match notification {
                KeyNotification::Key(key) if key.state != KeyState::Enabled => {
                    self.drop_key(key.id);
                }
                KeyNotification::Version(id) => self.drop_key(*id),
                KeyNotification::Key(_) | KeyNotification::Used(..) => {}
            }
        }
    }

    fn replaced(&self) {
        self.wipe();
        self.settings_changed.notify_one();
    }
}

/// A guard that empties and disables the key cache when the eviction task ends, even by panic or
/// cancellation.
struct CloseOnDrop<'a>(&'a KeyCache);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Whether a node may keep its cached keys, given the Raft term and leader that it knew at the last
/// check and knows now. A follower that has lost its leader may be missing revocations.
fn may_keep_keys(
    node: NodeId,
    [before, now]: [Option<(u64, NodeId)>; 2],
    serves_on_any: bool,
) -> bool {
    now.is_some_and(|(_, leader)| leader == node || (serves_on_any && before == now))
}

/// Evicts expired keys, and closes the cache while this node may not keep keys or its HSM is
/// unhealthy.
pub(crate) async fn run_eviction(cache: &KeyCache, local: &LocalState, unwrapper: &Unwrapper) {
    let _closing = CloseOnDrop(cache);
    let mut leader = local.watch_leader();
    let mut health = unwrapper.slot().health();
    let mut before = None;
    loop {
        let now = *leader.borrow_and_update();
        let leaders = [std::mem::replace(&mut before, now), now];
        let healthy = health.borrow_and_update().is_healthy();
        if healthy {
            cache.follow_leader(local.node_id(), leaders, local.serves_on_any_node());
        } else {
            cache.close();
        }
        cache.sweep();
        let changed = tokio::select! {
            changed = leader.changed() => changed,
            changed = health.changed() => changed,
            () = cache.settings_changed.notified() => Ok(()),
            () = tokio::time::sleep(SWEEP_INTERVAL) => Ok(()),
        };
        if changed.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use crypto::SecretBytes;
    use model_types::Algorithm;

    use super::*;

    const AES: Algorithm = Algorithm::Aes256Gcm;

    fn key(byte: u8) -> SecretBytes {
        SecretBytes::fill(32, |bytes| {
            bytes.fill(byte);
            Ok::<_, std::convert::Infallible>(())
        })
        .unwrap()
    }

    fn new_cache(keys: usize, age: Duration) -> KeyCache {
        KeyCache::new(CacheOptions { keys, age })
    }

    fn put(cache: &KeyCache, id: u8) {
        cache.insert(cache.generation(), (KeyId([id; 16]), Version::FIRST), Key::new(AES, key(id)));
    }

    fn is_cached(cache: &KeyCache, id: u8) -> bool {
        cache.get(KeyId([id; 16]), Version::FIRST).is_some()
    }

    #[test]
    fn bounded_in_number_and_age() {
        let cache = new_cache(2, Duration::from_mins(1));
        (1..=3).for_each(|id| put(&cache, id));
        assert_eq!(
            [1, 2, 3].map(|id| is_cached(&cache, id)),
            [false, true, true],
            "the oldest key must be evicted"
        );
        cache.drop_key(KeyId([3; 16]));
        assert!(!is_cached(&cache, 3));
        cache.wipe();
        assert!(!is_cached(&cache, 2));

        let cache = new_cache(2, Duration::ZERO);
        put(&cache, 1);
        assert!(!is_cached(&cache, 1), "with a maximum age of zero, a key expires immediately");
        assert_eq!(cache.sweep(), 0, "expired keys must be evicted without a lookup");

        let none = new_cache(0, Duration::from_mins(1));
        put(&none, 1);
        assert!(!is_cached(&none, 1));
    }

    #[test]
    fn a_used_key_gets_a_second_chance_but_no_longer_life() {
        let cache = new_cache(2, Duration::from_mins(1));
        let unwrapped_at = || cache.lock().keys[&(KeyId([1; 16]), Version::FIRST)].unwrapped_at;
        (1..=2).for_each(|id| put(&cache, id));
        let before = unwrapped_at();
        assert!(is_cached(&cache, 1));
        put(&cache, 3);
        assert!(!is_cached(&cache, 2), "the unused key must be evicted");
        assert_eq!(unwrapped_at(), before);
        put(&cache, 4);
        assert_eq!([1, 3, 4].map(|id| is_cached(&cache, id)), [false, true, true]);
    }

    #[test]
    fn dropping_a_key_evicts_all_of_its_versions_and_no_others() {
        let cache = new_cache(5, Duration::from_mins(1));
        (1..=3).for_each(|id| put(&cache, id));
        for version in [2, u32::MAX] {
            let id = (KeyId([2; 16]), Version(version));
            cache.insert(cache.generation(), id, Key::new(AES, key(2)));
        }
        cache.drop_key(KeyId([2; 16]));
        assert_eq!([1, 2, 3].map(|id| is_cached(&cache, id)), [true, false, true]);
        assert_eq!(cache.sweep(), 2);
    }

    #[test]
    fn a_cache_holds_100_000_keys() {
        const KEYS: usize = 100_000;
        let cache = new_cache(KEYS, Duration::from_hours(1));
        assert_eq!(cache.capacity, KEYS, "RLIMIT_MEMLOCK must be at least 8 MiB");
        let id = |number: usize| KeyId((number as u128).to_be_bytes());
        let insert = |number| {
            cache.insert(cache.generation(), (id(number), Version::FIRST), Key::new(AES, key(1)));
        };
        (0..KEYS).for_each(insert);
        assert!((0..KEYS).all(|number| cache.get(id(number), Version::FIRST).is_some()));
        // Every key was just used, and a new one must still find room.
        insert(KEYS);
        assert!(cache.get(id(KEYS), Version::FIRST).is_some());
        assert_eq!(cache.sweep(), KEYS);
    }

    #[test]
    fn an_applied_version_change_evicts_the_key() {
        let cache = new_cache(2, Duration::from_mins(1));
        (1..=2).for_each(|id| put(&cache, id));
        cache.touched(&[
            KeyNotification::Version(KeyId([1; 16])),
            KeyNotification::Used(KeyId([2; 16]), model_types::Time(1)),
        ]);
        assert_eq!([1, 2].map(|id| is_cached(&cache, id)), [false, true]);
        cache.replaced();
        assert!(!is_cached(&cache, 2), "installing a snapshot must clear the cache");
    }

    #[test]
    fn evicted_keys_leave_no_queue_entries() {
        let cache = new_cache(2, Duration::from_mins(1));
        for _ in 0..5 {
            put(&cache, 1);
            cache.drop_key(KeyId([1; 16]));
        }
        put(&cache, 2);
        assert!(is_cached(&cache, 2));
        assert_eq!(cache.lock().order.len(), 1);
    }

    #[test]
    #[ignore = "a measurement, for a release build"]
    fn a_hit_costs_next_to_nothing() {
        const KEYS: u16 = 1_000;
        let cache = new_cache(10_000, Duration::from_mins(5));
        let id = |number: u16| {
            let mut id = [0; 16];
            id[..2].copy_from_slice(&number.to_be_bytes());
            KeyId(id)
        };
        for number in 0..KEYS {
            cache.insert(cache.generation(), (id(number), Version::FIRST), Key::new(AES, key(1)));
        }
        // Take the median of many rounds, because other processes share this machine.
        let mut rounds: Vec<_> = (0..99)
            .map(|_| {
                let started = Instant::now();
                assert!((0..KEYS).all(|number| cache.get(id(number), Version::FIRST).is_some()));
                started.elapsed() / u32::from(KEYS)
            })
            .collect();
        rounds.sort();
        println!("FIGURE a cache hit = {:?} ({:?} to {:?})", rounds[49], rounds[0], rounds[98]);
        assert!(rounds[49] < Duration::from_micros(2), "{:?}", rounds[49]);
    }

    #[test]
    fn a_key_unwrapped_before_a_wipe_is_not_cached() {
        let cache = new_cache(2, Duration::from_mins(1));
        let id = (KeyId([1; 16]), Version::FIRST);
        for invalidate in [KeyCache::wipe, |cache: &KeyCache| cache.drop_key(KeyId([1; 16]))] {
            let generation = cache.generation();
            invalidate(&cache);
            let unwrapped = cache.insert(generation, id, Key::new(AES, key(1)));
            assert_eq!(unwrapped.stored().len(), 32, "the caller must still get the key");
            assert!(!is_cached(&cache, 1));
        }
        cache.close();
        put(&cache, 1);
        assert!(!is_cached(&cache, 1));
    }

    #[test]
    fn a_key_unwrapped_after_a_step_down_is_not_cached() {
        let cache = new_cache(2, Duration::from_mins(1));
        let own = Some((1, NodeId(1)));
        let other = Some((2, NodeId(2)));
        for (leaders, serves_on_any, keeps, accepts) in [
            ([None, own], false, false, true),
            ([own, own], false, true, true),
            ([own, other], false, false, false),
            ([other, other], true, false, true),
            ([other, None], true, false, false),
            ([None, own], true, false, true),
            ([own, other], true, false, true),
        ] {
            cache.follow_leader(NodeId(1), leaders, serves_on_any);
            assert_eq!(is_cached(&cache, 1), keeps, "{leaders:?} {serves_on_any}");
            put(&cache, 1);
            assert_eq!(is_cached(&cache, 1), accepts, "{leaders:?} {serves_on_any}");
        }
    }

    #[test]
    fn a_large_key_evicts_smaller_keys() {
        let cache = new_cache(4, Duration::from_mins(1));
        (1..=4).for_each(|id| put(&cache, id));
        let large = SecretBytes::random(200).unwrap();
        cache.insert(cache.generation(), (KeyId([9; 16]), Version::FIRST), Key::new(AES, large));
        assert!(is_cached(&cache, 9));
        assert!((1..=4).all(|id| !is_cached(&cache, id)), "all smaller keys must be evicted");
        let huge = SecretBytes::random(1_000).unwrap();
        cache.insert(cache.generation(), (KeyId([8; 16]), Version::FIRST), Key::new(AES, huge));
        assert!(!is_cached(&cache, 8), "a key larger than the cache must not be cached");
    }

    #[test]
    fn a_follower_keeps_keys_only_under_serve_on_any_and_the_same_leader() {
        let own = Some((1, NodeId(1)));
        let other = Some((1, NodeId(2)));
        let later = Some((2, NodeId(2)));
        for (leaders, under_leader, under_any) in [
            ([other, own], true, true),
            ([other, other], false, true),
            ([other, later], false, false),
            ([own, later], false, false),
            ([other, None], false, false),
            ([None, None], false, false),
        ] {
            let keeps = [false, true].map(|any| may_keep_keys(NodeId(1), leaders, any));
            assert_eq!(keeps, [under_leader, under_any], "{leaders:?}");
        }
    }
}
