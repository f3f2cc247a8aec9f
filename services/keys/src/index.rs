//! An in-memory index for filtering and sorting key lists.
//!
//! The index is derived from the state and is not replicated. A node builds it when a list first
//! needs it, and drops it after an hour without queries. A query scans compact, unsorted rows. That
//! is fast enough for a million keys, and using a key never requires re-sorting.

use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::{Key, KeyNotification, KeyPosture, view};
use model_types::{Algorithm, KeyFinding, KeyId, KeyOrder, Namespace, State, Time};
use pipeline::{Error, LocalState, Subscriber};
use serde::{Deserialize, Serialize};

use crate::InventoryFilter;

const IDLE_TIMEOUT: Duration = Duration::from_hours(1);
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// How many keys are read per acquisition of the state lock while the index is built.
const READ_BATCH_SIZE: usize = 1_000;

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

impl KeyFilter {
    pub(crate) fn matches(&self, key: &Key) -> bool {
        self.state.is_none_or(|state| state == key.state.kind())
            && self.algorithm.is_none_or(|algorithm| algorithm == key.algorithm)
            && self.label.as_ref().is_none_or(|(name, value)| key.has_label(name, value))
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
}

/// How many keys match a query, regardless of its page.
#[derive(Debug, Deserialize, Serialize)]
pub struct KeyCounts {
    pub states: Vec<(State, u64)>,
    pub algorithms: Vec<(Algorithm, u64)>,
    pub findings: Vec<(KeyFinding, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct KeyIndex {
    rows: Mutex<Option<Rows>>,
    /// Updates that are queued for the index, so that the state machine never waits for a list
    /// query. `None` while the index is not built.
    pending: Mutex<Option<Vec<IndexUpdate>>>,
}

#[derive(Debug)]
enum IndexUpdate {
    Key(KeyId, Namespace, Row),
    Used(KeyId, Time),
}

#[derive(Debug)]
struct Rows {
    all: Vec<Row>,
    row_by_id: HashMap<KeyId, usize>,
    /// The number that stands for each namespace in the rows.
    namespaces: BTreeMap<Namespace, u32>,
    last_query_at: Instant,
}

/// One key in the index. Labels and the owner are stored as hashes; false matches are filtered out
/// when the key is read from the state.
#[derive(Debug)]
struct Row {
    name: Box<str>,
    labels: Box<[u32]>,
    namespace: u32,
    owner: u32,
    posture: KeyPosture,
    algorithm: Algorithm,
}

impl KeyIndex {
    /// Returns the positions of the matching keys. This blocks, and the first call reads every key.
    pub(crate) fn find(
        &self,
        local: &LocalState,
        query: &IndexQuery,
    ) -> Result<(Vec<ListPosition>, KeyCounts), Error> {
        let mut rows = lock(&self.rows);
        self.catch_up(&mut rows);
        if rows.is_none() {
            *lock(&self.pending) = Some(Vec::new());
            *rows = Some(Rows::read(local)?);
        }
        let rows = rows.as_mut().expect("the index was built above");
        rows.last_query_at = Instant::now();
        Ok(rows.find(query))
    }

    fn catch_up(&self, rows: &mut Option<Rows>) {
        let updates = lock(&self.pending).as_mut().map(std::mem::take);
        match (rows.as_mut(), updates) {
            (Some(current), Some(updates)) if current.last_query_at.elapsed() < IDLE_TIMEOUT => {
                for update in updates {
                    current.apply(update);
                }
            }
            _ => (*rows, *lock(&self.pending)) = (None, None),
        }
    }

    pub(crate) async fn run_updates(&self) {
        loop {
            pipeline::next_poll(UPDATE_INTERVAL).await;
            if let Ok(mut rows) = self.rows.try_lock() {
                self.catch_up(&mut rows);
            }
        }
    }
}

impl Subscriber for KeyIndex {
    fn touched(&self, keys: &[KeyNotification]) {
        if let Some(pending) = &mut *lock(&self.pending) {
            pending.extend(keys.iter().filter_map(|notification| match notification {
                KeyNotification::Key(key) => IndexUpdate::for_key(key),
                KeyNotification::Used(id, at) => Some(IndexUpdate::Used(*id, *at)),
                KeyNotification::Version(_) => None,
            }));
        }
    }

    fn replaced(&self) {
        *lock(&self.pending) = None;
    }
}

impl IndexUpdate {
    /// The index update for a changed key, or `None` for a system key, which is never listed.
    fn for_key(key: &Key) -> Option<Self> {
        let row = Row {
            name: key.name.as_str().into(),
            labels: key
                .labels
                .iter()
                .map(|(name, value)| hash((name.as_str(), value.as_str())))
                .collect(),
            namespace: 0,
            owner: hash(owner_of(key)),
            posture: KeyPosture::of(key, None),
            algorithm: key.algorithm,
        };
        (key.namespace != Namespace::system()).then_some(Self::Key(
            key.id,
            key.namespace.clone(),
            row,
        ))
    }
}

impl Rows {
    fn new() -> Self {
        Self {
            all: Vec::new(),
            row_by_id: HashMap::new(),
            namespaces: BTreeMap::new(),
            last_query_at: Instant::now(),
        }
    }

    fn read(local: &LocalState) -> Result<Self, Error> {
        let mut rows = Self::new();
        let mut last = None;
        loop {
            let keys = local.read(|view| view::all_keys(view, last.as_ref(), READ_BATCH_SIZE))?;
            for update in keys.iter().filter_map(IndexUpdate::for_key) {
                rows.apply(update);
            }
            last = keys.into_iter().last();
            if last.is_none() {
                break;
            }
        }
        let mut after = None;
        loop {
            let (used, last) = local.read(|view| view::last_uses(view, after, READ_BATCH_SIZE))?;
            for (id, at) in used {
                rows.apply(IndexUpdate::Used(id, at));
            }
            after = last;
            if after.is_none() {
                return Ok(rows);
            }
        }
    }

    fn apply(&mut self, update: IndexUpdate) {
        match update {
            IndexUpdate::Key(id, namespace, mut row) => {
                let next = u32::try_from(self.namespaces.len()).expect("there are few namespaces");
                row.namespace = *self.namespaces.entry(namespace).or_insert(next);
                if let Some(&at) = self.row_by_id.get(&id) {
                    row.posture.last_used = self.all[at].posture.last_used;
                    self.all[at] = row;
                } else {
                    self.row_by_id.insert(id, self.all.len());
                    self.all.push(row);
                }
            }
            IndexUpdate::Used(id, time) => {
                if let Some(&at) = self.row_by_id.get(&id) {
                    let last_used = &mut self.all[at].posture.last_used;
                    *last_used = time.max(*last_used);
                }
            }
        }
    }

    fn find(&self, query: &IndexQuery) -> (Vec<ListPosition>, KeyCounts) {
        let mut wanted = vec![None; self.namespaces.len()];
        for (name, number) in
            query.namespaces.iter().filter_map(|it| self.namespaces.get_key_value(it))
        {
            wanted[*number as usize] = Some(name);
        }
        let fits = row_filter(query);
        let limit = query.limit;
        let after =
            query.after.as_ref().map(|(rank, name, namespace)| (*rank, name.as_str(), namespace));
        let mut first = BinaryHeap::with_capacity(limit + 1);
        let mut counts = KeyCounts {
            states: zeros(State::ALL),
            algorithms: zeros(Algorithm::ALL),
            findings: zeros(KeyFinding::ALL),
        };
        for row in &self.all {
            let Some(namespace) = wanted[row.namespace as usize].filter(|_| fits(row)) else {
                continue;
            };
            counts.states[row.posture.state as usize].1 += 1;
            counts.algorithms[row.algorithm as usize].1 += 1;
            for (finding, count) in &mut counts.findings {
                *count += u64::from(row.posture.has(*finding, query.now));
            }
            let rank = match query.filter.keys.order {
                KeyOrder::Name => 0,
                KeyOrder::Created => row.posture.created.0,
                KeyOrder::LastUsed => u64::MAX - row.posture.last_used.0,
                KeyOrder::NextRotation => row.posture.next_rotation.0,
            };
            let position = (rank, &*row.name, namespace);
            if (first.len() < limit || Some(&position) < first.peek()) && Some(position) > after {
                first.push(position);
                if first.len() > limit {
                    first.pop();
                }
            }
        }
        counts.states.retain(|it| it.1 > 0);
        counts.algorithms.retain(|it| it.1 > 0);
        counts.findings.retain(|it| it.1 > 0);
        let first = first.into_sorted_vec().into_iter();
        (
            first.map(|(rank, name, namespace)| (rank, name.into(), namespace.clone())).collect(),
            counts,
        )
    }
}

/// A count of zero for each variant of an enum, at the variant's index.
fn zeros<T: Copy>(variants: &[T]) -> Vec<(T, u64)> {
    variants.iter().map(|it| (*it, 0)).collect()
}

fn row_filter(query: &IndexQuery) -> impl Fn(&Row) -> bool {
    let InventoryFilter { keys, search, finding, .. } = &query.filter;
    let owner = keys.owner.as_ref().map(|owner| hash(Some(owner)));
    let label = keys.label.as_ref().map(|(name, value)| hash((name.as_str(), value.as_str())));
    let search = search.as_deref().filter(|it| !it.is_empty()).map(str::as_bytes);
    move |row| {
        // Whether a key is exposed is known only once it is read from the state.
        let has = |finding| {
            row.posture.has(finding, query.now)
                || (finding == KeyFinding::Exposed && row.posture.is_left_to_owner)
        };
        keys.state.is_none_or(|state| state == row.posture.state)
            && keys.algorithm.is_none_or(|algorithm| algorithm == row.algorithm)
            && owner.is_none_or(|owner| owner == row.owner)
            && label.is_none_or(|label| row.labels.contains(&label))
            && finding.is_none_or(has)
            && search.is_none_or(|text| {
                row.name.as_bytes().windows(text.len()).any(|it| it.eq_ignore_ascii_case(text))
            })
    }
}

fn owner_of(key: &Key) -> Option<String> {
    key.lifecycle.owner.as_ref().map(ToString::to_string)
}

#[expect(clippy::cast_possible_truncation, reason = "any bits of a hash will do")]
fn hash(text: impl Hash) -> u32 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish() as u32
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
