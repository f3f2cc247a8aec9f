//! Moving blobs to the active epoch of the KEK.
//!
//! A turn is short, so that the other steps of the ceremony do not wait for it, and goes on from
//! where the state stands. In it the slot works on the next batch while the ones before are committed.

use std::time::Duration;

use model::{KekEpoch, Reject, Rewrap, RewrappedVersion, Wrapped, view};
use model_types::{Epoch, KeyId, Version};
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wrapping::{Bound, Unwrapper};

use super::damaged::Damaged;
use super::pace::{Pace, batch};
use crate::handles::Handles;
use crate::metrics::KEK_REWRAPPED;

const TURN: Duration = Duration::from_millis(250);
/// Calls to the slot at one time, and blobs to a call: enough to keep it busy, few enough that who
/// wants to use a key waits for a fraction of a millisecond.
const LANES: usize = 4;
const CHUNK: usize = 4;
/// Batches that are being committed while the next is prepared.
const COMMITS: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Rewrapper {
    handles: Handles,
    unwrapper: Unwrapper,
    pace: Pace,
    damaged: Damaged,
}

/// What is moved, and where it is bound to.
type Found = (Bound, Wrapped);

/// The active epoch, what was found, and the last version that was looked at.
type Page = (KekEpoch, Vec<Found>, Option<(KeyId, Version)>);

impl Rewrapper {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        pace: Pace,
        damaged: Damaged,
    ) -> Self {
        Self { handles, unwrapper, pace, damaged }
    }

    /// Moves versions to the active epoch for one turn. Compare and set: what a caller changed
    /// meanwhile is left alone, and found again if it needs to be.
    pub(crate) async fn turn(&self, from: &KekEpoch, until: Instant) -> Result<(), Error> {
        let (ends, mut after) = (Instant::now() + TURN, None);
        let mut committing = JoinSet::new();
        while Instant::now() < ends {
            let rate = self.pace.rate()?;
            let (active, found, last) = self.under(from, after, batch(rate))?;
            let Some(last) = last else { break };
            after = Some(last);
            self.pace.take(rate, found.len()).await;
            let items = self.move_over(from, &active, found).await?;
            if committing.len() >= COMMITS
                && let Some(committed) = committing.join_next().await
            {
                joined(committed)?;
            }
            let (rewrapper, from) = (self.clone(), from.epoch);
            committing.spawn(async move { rewrapper.commit_moved(from, items, until).await });
        }
        while let Some(committed) = committing.join_next().await {
            joined(committed)?;
        }
        Ok(())
    }

    /// The next versions under an epoch, those aside that are known not to open.
    fn under(
        &self,
        from: &KekEpoch,
        after: Option<(KeyId, Version)>,
        limit: usize,
    ) -> Result<Page, Error> {
        let damaged = self.damaged.all();
        self.handles.local.read(|view| {
            let active = pipeline::active_epoch(view)?;
            let listed = view::under(view, from.epoch, after, limit)?;
            let last = listed.last().copied();
            let mut found = Vec::with_capacity(listed.len());
            for (id, version) in listed {
                if damaged.contains(&(id, version)) {
                    continue;
                }
                let key = view::key_by_id(view, id)?;
                let held = view::version(view, id, version)?;
                if let (Some(key), Some(held)) = (key, held)
                    && let Some(wrapped) = &held.wrapped
                {
                    found.push((
                        Bound::of(self.handles.local.lineage(), &key, version),
                        wrapped.clone(),
                    ));
                }
            }
            Ok((active, found, last))
        })
    }

    /// Has the slot move blobs, several at a time. Those that do not open stay where they are.
    async fn move_over(
        &self,
        from: &KekEpoch,
        active: &KekEpoch,
        found: Vec<Found>,
    ) -> Result<Vec<RewrappedVersion>, Error> {
        let keks = (wrapping::kek(from), wrapping::kek(active));
        let mut chunks = found.chunks(CHUNK).map(<[Found]>::to_vec).collect::<Vec<_>>().into_iter();
        let (mut lanes, mut items) = (JoinSet::new(), Vec::with_capacity(found.len()));
        loop {
            for chunk in chunks.by_ref().take(LANES - lanes.len()) {
                let slot = self.unwrapper.slot().clone();
                lanes.spawn(async move {
                    let moved = wrapping::rewrap(&slot, keks, &chunk).await;
                    moved.map(|moved| (chunk, moved))
                });
            }
            let Some(moved) = lanes.join_next().await else { return Ok(items) };
            let (chunk, moved) = joined(moved)?;
            for ((bound, _), wrapped) in chunk.into_iter().zip(moved) {
                let (key, version) = (bound.key, bound.version);
                match wrapped {
                    Some(wrapped) => items.push(RewrappedVersion { key, version, wrapped }),
                    None => self.damaged.add(key, version),
                }
            }
        }
    }

    async fn commit_moved(
        &self,
        from: Epoch,
        items: Vec<RewrappedVersion>,
        until: Instant,
    ) -> Result<(), Error> {
        if items.is_empty() {
            return Ok(());
        }
        match self.handles.system.propose(Rewrap { from, items }, until).await? {
            Ok(moved) => {
                KEK_REWRAPPED.add(moved.into());
                Ok(())
            }
            // A newer epoch was activated: they are moved to that one at the next look.
            Err(Reject::StaleEpoch { .. }) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }
}

fn joined<T>(ended: Result<Result<T, Error>, tokio::task::JoinError>) -> Result<T, Error> {
    ended.map_err(|error| Error::Internal(error.to_string()))?
}
