//! An in-memory index for filtering and sorting key lists.
//!
//! The index is derived from the state and is not replicated. A node builds a namespace's part when
//! a list first needs it, and drops that part after an hour without queries. Each part has its own
//! lock, so building one does not delay lists of other namespaces.

mod rows;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::{Key, KeyNotification, Records};
use model_types::{Algorithm, KeyFinding, KeyId, KeyOrder, Namespace, State, Time};
use pipeline::{Error, Subscriber};
use serde::{Deserialize, Serialize};

use self::rows::{IndexUpdate, Row, Rows};
use crate::InventoryFilter;

const IDLE_TIMEOUT: Duration = Duration::from_hours(1);
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Which keys to list, and in which order. A field that is `None` matches every key.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeyFilter {
    pub state: Option<State>,
    pub algorithm: Option<Algorithm>,
    pub label: Option<(String, String)>,
    pub owner: Option<String>,
    pub order: KeyOrder,
}

/// A label as filters compare it. People type spaces around the separator, as in `team = shop`.
fn comparable<'a>(name: &'a str, value: &'a str) -> (&'a str, &'a str) {
    (name.trim(), value.trim())
}

impl KeyFilter {
    pub(crate) fn matches(&self, key: &Key) -> bool {
        self.state.is_none_or(|state| state == key.state.kind())
            && self.algorithm.is_none_or(|algorithm| algorithm == key.algorithm)
            && self.label.as_ref().is_none_or(|(name, value)| {
                key.labels.iter().any(|label| {
                    comparable(label.0.as_str(), label.1.as_str()) == comparable(name, value)
                })
            })
            && self.owner.as_ref().is_none_or(|owner| Some(owner) == owner_of(key).as_ref())
    }
}

/// A key's position in a sorted list: the sort value, then the key's name and namespace as tie-breakers.
pub(crate) type ListPosition = (u64, String, Namespace);

/// A request for the first `limit` matching keys after `after`.
#[derive(Debug)]
pub(crate) struct IndexQuery {
    /// The namespaces to search, sorted.
    pub(crate) namespaces: Vec<Namespace>,
    pub(crate) filter: InventoryFilter,
    pub(crate) after: Option<ListPosition>,
    pub(crate) limit: usize,
    pub(crate) now: Time,
    /// The linked keys that cannot sign in their signing tokens. The replicated state does not record this.
    pub(crate) cannot_sign: BTreeSet<KeyId>,
}

/// How many keys match a query, regardless of its page.
#[derive(Debug, Deserialize, Serialize)]
pub struct KeyCounts {
    pub states: Vec<(State, u64)>,
    pub algorithms: Vec<(Algorithm, u64)>,
    pub findings: Vec<(KeyFinding, u64)>,
}

/// The state machine takes this lock, so it is never held during a build or a query.
#[derive(Debug, Default)]
pub(crate) struct KeyIndex(Mutex<IndexedNamespaces>);

#[derive(Debug, Default)]
struct IndexedNamespaces {
    by_name: BTreeMap<Namespace, NamespaceIndex>,
    /// The recent uses that are not queued yet. Their notifications do not name a namespace, so
    /// they are collected here and then shared with every namespace.
    uses: HashMap<KeyId, Time>,
    /// The parts from before a snapshot. The background task frees them, because that takes long.
    outdated: Vec<NamespaceIndex>,
}

#[derive(Debug)]
struct NamespaceIndex {
    rows: SharedRows,
    /// Updates are queued from before the build starts, so that none is missed.
    pending: Vec<IndexUpdate>,
    last_query_at: Instant,
}

/// The rows of one namespace, or `None` until they are built.
type SharedRows = Arc<Mutex<Option<Rows>>>;

impl KeyIndex {
    /// Returns the positions of the matching keys. This blocks, and the first query of a namespace
    /// reads all of its keys.
    pub(crate) fn find(
        &self,
        records: &dyn Records,
        query: &IndexQuery,
    ) -> Result<(Vec<ListPosition>, KeyCounts), Error> {
        lock(&self.0).queue_uses();
        let mut first = Vec::new();
        let mut counts = KeyCounts {
            states: zeros(State::ALL),
            algorithms: zeros(Algorithm::ALL),
            findings: zeros(KeyFinding::ALL),
        };
        // System keys are never listed.
        let system = Namespace::system();
        for namespace in query.namespaces.iter().filter(|namespace| **namespace != system) {
            first.extend(self.find_in(records, namespace, query, &mut counts)?);
            first.sort();
            first.truncate(query.limit);
        }
        counts.states.retain(|(_, count)| *count > 0);
        counts.algorithms.retain(|(_, count)| *count > 0);
        counts.findings.retain(|(_, count)| *count > 0);
        Ok((first, counts))
    }

    /// Returns the first matches in one namespace, and adds all of its matches to `counts`.
    fn find_in(
        &self,
        records: &dyn Records,
        namespace: &Namespace,
        query: &IndexQuery,
        counts: &mut KeyCounts,
    ) -> Result<Vec<ListPosition>, Error> {
        loop {
            let shared = lock(&self.0).register(namespace);
            let mut built = lock(&shared);
            let rows = match built.take() {
                Some(rows) => rows,
                None => Rows::read(records, namespace)?,
            };
            let rows = built.insert(rows);
            // If a snapshot has replaced the state, these rows are outdated, so start again.
            let Some(updates) = self.take_updates(namespace, &shared) else { continue };
            rows.apply(updates);
            rows.refresh(records, namespace)?;
            rows.set_cannot_sign(&query.cannot_sign);
            return Ok(rows.find(namespace, query, counts));
        }
    }

    /// Returns `None` if `rows` are no longer in the index. The caller must have locked them, so
    /// that updates are applied in order.
    fn take_updates(&self, namespace: &Namespace, rows: &SharedRows) -> Option<Vec<IndexUpdate>> {
        let mut namespaces = lock(&self.0);
        let index = namespaces.by_name.get_mut(namespace)?;
        Arc::ptr_eq(&index.rows, rows).then(|| std::mem::take(&mut index.pending))
    }

    /// Drops the namespaces that are idle at `now`, and updates the others unless they are in use.
    fn maintain(&self, now: Instant) {
        let mut namespaces = lock(&self.0);
        namespaces.queue_uses();
        // These references also keep dropped rows from being freed under the lock.
        let mut visited = Vec::new();
        namespaces.by_name.retain(|namespace, index| {
            let is_idle = now.saturating_duration_since(index.last_query_at) >= IDLE_TIMEOUT;
            if is_idle || !index.pending.is_empty() {
                visited.push((namespace.clone(), Arc::clone(&index.rows)));
            }
            !is_idle
        });
        let outdated = std::mem::take(&mut namespaces.outdated);
        drop(namespaces);
        drop(outdated);
        for (namespace, shared) in visited {
            if let Ok(mut built) = shared.try_lock()
                && let Some(updates) = self.take_updates(&namespace, &shared)
                && let Some(rows) = built.as_mut()
            {
                rows.apply(updates);
            }
        }
    }

    pub(crate) async fn run_updates(&self) {
        loop {
            pipeline::next_poll(UPDATE_INTERVAL).await;
            self.maintain(Instant::now());
        }
    }
}

impl IndexedNamespaces {
    /// Notes a query of `namespace`, and starts to queue its updates if it is new.
    fn register(&mut self, namespace: &Namespace) -> SharedRows {
        let now = Instant::now();
        let index = self.by_name.entry(namespace.clone()).or_insert_with(|| NamespaceIndex {
            rows: Arc::default(),
            pending: Vec::new(),
            last_query_at: now,
        });
        index.last_query_at = now;
        Arc::clone(&index.rows)
    }

    fn queue_uses(&mut self) {
        if self.uses.is_empty() {
            return;
        }
        let uses = Arc::new(std::mem::take(&mut self.uses));
        for index in self.by_name.values_mut() {
            index.pending.push(IndexUpdate::Used(Arc::clone(&uses)));
        }
    }
}

impl Subscriber for KeyIndex {
    fn touched(&self, keys: &[KeyNotification]) {
        let mut namespaces = lock(&self.0);
        if namespaces.by_name.is_empty() {
            return;
        }
        for notification in keys {
            match notification {
                KeyNotification::Key(key) => {
                    if let Some(index) = namespaces.by_name.get_mut(&key.namespace) {
                        index.pending.push(IndexUpdate::Key(key.id, Row::new(key)));
                    }
                }
                KeyNotification::Used(id, at) => {
                    let last_used = namespaces.uses.entry(*id).or_insert(*at);
                    *last_used = (*at).max(*last_used);
                }
                KeyNotification::Version(_) => {}
            }
        }
    }

    fn replaced(&self) {
        let IndexedNamespaces { by_name, uses, outdated } = &mut *lock(&self.0);
        outdated.extend(std::mem::take(by_name).into_values());
        uses.clear();
    }
}

/// A count of zero for each variant of an enum, at the variant's index.
fn zeros<T: Copy>(variants: &[T]) -> Vec<(T, u64)> {
    variants.iter().map(|it| (*it, 0)).collect()
}

fn owner_of(key: &Key) -> Option<String> {
    key.lifecycle.owner.as_ref().map(ToString::to_string)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
