//! Lists the keys that need action from their owners after a restore, a recovery or a lost HSM.
//!
//! Finding them takes a scan of all keys, so each node caches the candidates. It scans again after
//! another incident, and when the KEK changes, since keys created until then may also be wrapped
//! under a KEK that a lost HSM holds.

use std::sync::{Arc, Mutex};

use model::{FollowUp, view};
use model_types::{Epoch, KeyId, LongWait, Namespace};
use pipeline::Error;

use crate::handles::Handles;
use crate::lock::lock;
use crate::metrics::EXPOSED_KEYS;

const LISTED_MAX: usize = 100;
const SCAN_PAGE: usize = 256;
const METRIC_INTERVAL: LongWait = LongWait::from_secs(5);

/// Finds keys that their owners must rotate or replace after an incident. Clones share the cache.
#[derive(Clone, Debug)]
pub(crate) struct FollowUps {
    handles: Handles,
    candidates: Arc<Mutex<Candidates>>,
}

/// The keys that need manual rotation and the keys that a lost HSM could unwrap, up to
/// [`LISTED_MAX`] of each.
#[derive(Debug, Default)]
pub(crate) struct KeyLists {
    pub(crate) to_rotate: Vec<(Namespace, String)>,
    pub(crate) exposed: Vec<(Namespace, String)>,
}

#[derive(Debug, Default)]
struct Candidates {
    /// The number of incidents (restores, recoveries and lost HSMs) and the active KEK epoch when
    /// all keys were last scanned. If either changes, the scan is repeated.
    scanned_at: (usize, Option<Epoch>),
    keys: Vec<(KeyId, FollowUp)>,
}

impl FollowUps {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles, candidates: Arc::default() }
    }

    pub(crate) async fn publish_metric(self) {
        loop {
            match self.list().await {
                Ok(lists) => EXPOSED_KEYS.set(lists.exposed.len()),
                Err(error) => tracing::warn!(%error, "cannot count the exposed keys"),
            }
            tokio::time::sleep(METRIC_INTERVAL.duration()).await;
        }
    }

    pub(crate) async fn list(&self) -> Result<KeyLists, Error> {
        let now @ (incidents, _) = self.handles.local.read(|view| {
            let incidents = view::exposures(view)?.len() + view::successions(view)?.len();
            Ok::<_, Error>((incidents, view::cluster(view)?.map(|it| it.active_epoch)))
        })?;
        if incidents == 0 {
            return Ok(KeyLists::default());
        }
        let this = self.clone();
        let task = tokio::task::spawn_blocking(move || {
            let mut candidates = lock(&this.candidates);
            if candidates.scanned_at != now {
                *candidates = Candidates { scanned_at: now, keys: this.scan()? };
            }
            this.recheck(&mut candidates.keys)
        });
        task.await.map_err(|error| Error::Internal(error.to_string()))?
    }

    /// Returns every key that is excluded from automatic rotation. Reads one page at a time, so
    /// that the state machine is not blocked.
    fn scan(&self) -> Result<Vec<(KeyId, FollowUp)>, Error> {
        let unchecked = FollowUp { needs_rotation: true, is_exposed: true };
        let mut results = Vec::new();
        let mut after = None;
        loop {
            let mut page =
                self.handles.local.read(|view| view::all_keys(view, after.as_ref(), SCAN_PAGE))?;
            results.extend(
                page.iter().filter(|key| key.is_left_to_owner()).map(|key| (key.id, unchecked)),
            );
            after = page.pop();
            if after.is_none() {
                return Ok(results);
            }
        }
    }

    /// Builds the size-limited lists of keys that need action from their owners, by checking the
    /// current state of each key in `candidates`. Keys that no longer need action are removed from
    /// `candidates`.
    fn recheck(&self, candidates: &mut Vec<(KeyId, FollowUp)>) -> Result<KeyLists, Error> {
        let replica = &self.handles.replica;
        let mut lists = KeyLists::default();
        for (id, last) in &mut *candidates {
            let may_be_listed = (last.needs_rotation && lists.to_rotate.len() < LISTED_MAX)
                || (last.is_exposed && lists.exposed.len() < LISTED_MAX);
            if !may_be_listed {
                continue;
            }
            let Some(key) = replica.read(|view| view::key_by_id(view, *id))? else { continue };
            let current = replica.read(|view| view::key_follow_up(view, &key))?;
            for (list, is_open) in [
                (&mut lists.to_rotate, current.needs_rotation),
                (&mut lists.exposed, current.is_exposed),
            ] {
                if is_open && list.len() < LISTED_MAX {
                    list.push((key.namespace.clone(), key.name.to_string()));
                }
            }
            // Check a key that is scheduled for destruction again next time, even if it needs no
            // action from its owner now, because the destruction may be cancelled.
            if key.state.destroy_at().is_none() {
                *last = current;
            }
        }
        candidates.retain(|(_, follow_up)| *follow_up != FollowUp::default());
        Ok(lists)
    }
}
