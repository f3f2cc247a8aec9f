//! An in-memory index for filtering and sorting key lists.
//!
//! The index is derived from the state and is not replicated. A node builds it when a list first
//! needs it, and drops it after an hour without queries. A query scans compact, unsorted rows. That
//! is fast enough for a million keys, and using a key never requires re-sorting.

use std::collections::{BinaryHeap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::{Key, KeyNotification, view};
use model_types::{Algorithm, KeyId, KeyOrder, Namespace, State, Time};
use pipeline::{Error, LocalState, Subscriber};
use serde::{Deserialize, Serialize};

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

/// A key's position in a sorted list: the sort value, then the key name as a tie-breaker.
pub(crate) type ListPosition = (u64, String);

#[derive(Debug, Default)]
pub(crate) struct KeyIndex {
    rows: Mutex<Option<Rows>>,
    /// Updates that are queued for the index, so that the state machine never waits for a list
    /// query. `None` while the index is not built.
    pending: Mutex<Option<Vec<IndexUpdate>>>,
}

#[derive(Debug)]
enum IndexUpdate {
    Key(KeyId, Row),
    Used(KeyId, Time),
}

#[derive(Debug)]
struct Rows {
    all: Vec<Row>,
    row_by_id: HashMap<KeyId, usize>,
    last_query_at: Instant,
}

/// One key in the index. Labels, namespace and owner are stored as hashes; false matches are
/// filtered out when the key is read from the state.
#[derive(Debug)]
struct Row {
    name: Box<str>,
    labels: Box<[u32]>,
    namespace: u32,
    owner: u32,
    created: Time,
    next_rotation: Time,
    last_used: Time,
    state: State,
    algorithm: Algorithm,
}

impl KeyIndex {
    /// Returns the positions of the first `limit` matching keys after `after`. This blocks, and the
    /// first call reads every key.
    pub(crate) fn find(
        &self,
        local: &LocalState,
        namespace: &Namespace,
        filter: &KeyFilter,
        after: Option<&ListPosition>,
        limit: usize,
    ) -> Result<Vec<ListPosition>, Error> {
        let mut rows = lock(&self.rows);
        self.catch_up(&mut rows);
        if rows.is_none() {
            *lock(&self.pending) = Some(Vec::new());
            *rows = Some(Rows::read(local)?);
        }
        let rows = rows.as_mut().expect("the index was built above");
        rows.last_query_at = Instant::now();
        Ok(rows.find(namespace, filter, after, limit))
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
            namespace: hash(key.namespace.as_str()),
            owner: hash(owner_of(key)),
            created: key.created_at,
            next_rotation: key.rotation.map_or(Time(u64::MAX), |rotation| rotation.next_at),
            last_used: Time(0),
            state: key.state.kind(),
            algorithm: key.algorithm,
        };
        (key.namespace != Namespace::system()).then_some(Self::Key(key.id, row))
    }
}

impl Rows {
    fn new() -> Self {
        Self { all: Vec::new(), row_by_id: HashMap::new(), last_query_at: Instant::now() }
    }

    fn read(local: &LocalState) -> Result<Self, Error> {
        let (mut rows, mut last) = (Self::new(), None);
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
            IndexUpdate::Key(id, row) => match self.row_by_id.get(&id) {
                Some(&at) => self.all[at] = Row { last_used: self.all[at].last_used, ..row },
                None => {
                    self.row_by_id.insert(id, self.all.len());
                    self.all.push(row);
                }
            },
            IndexUpdate::Used(id, time) => {
                if let Some(&at) = self.row_by_id.get(&id) {
                    self.all[at].last_used = self.all[at].last_used.max(time);
                }
            }
        }
    }

    fn find(
        &self,
        namespace: &Namespace,
        filter: &KeyFilter,
        after: Option<&ListPosition>,
        limit: usize,
    ) -> Vec<ListPosition> {
        let namespace = hash(namespace.as_str());
        let owner = filter.owner.as_ref().map(|owner| hash(Some(owner)));
        let label =
            filter.label.as_ref().map(|(name, value)| hash((name.as_str(), value.as_str())));
        let fits = |row: &&Row| {
            row.namespace == namespace
                && filter.state.is_none_or(|state| state == row.state)
                && filter.algorithm.is_none_or(|algorithm| algorithm == row.algorithm)
                && owner.is_none_or(|owner| owner == row.owner)
                && label.is_none_or(|label| row.labels.contains(&label))
        };
        let after = after.map(|(rank, name)| (*rank, name.as_str()));
        let mut first = BinaryHeap::with_capacity(limit + 1);
        for row in self.all.iter().filter(fits) {
            let rank = match filter.order {
                KeyOrder::Name => 0,
                KeyOrder::Created => row.created.0,
                KeyOrder::LastUsed => u64::MAX - row.last_used.0,
                KeyOrder::NextRotation => row.next_rotation.0,
            };
            let position = (rank, &*row.name);
            if (first.len() < limit || Some(&position) < first.peek()) && Some(position) > after {
                first.push(position);
                if first.len() > limit {
                    first.pop();
                }
            }
        }
        first.into_sorted_vec().into_iter().map(|(rank, name)| (rank, name.into())).collect()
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
