//! Rewraps key versions under the active KEK.
//!
//! The work runs in short time slices, so that other reconciler steps are not delayed, and resumes
//! from the replicated state. The HSM processes the next batch while earlier batches are being
//! committed.

use std::time::Duration;

use model::{KekEpoch, Reject, Rewrap, RewrappedVersion, Wrapped, view};
use model_types::{Epoch, KeyId, Version};
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wrapping::{Bound, Unwrapper};

use super::damaged::Damaged;
use super::rate_limit::{Pace, batch};
use crate::handles::Handles;
use crate::metrics::KEK_REWRAPPED;

const TURN: Duration = Duration::from_millis(250);
/// The number of concurrent HSM calls, each with `CHUNK` keys. This keeps the HSM busy but delays
/// client requests by less than a millisecond.
const LANES: usize = 4;
const CHUNK: usize = 4;
/// How many batches may be committing while the next is prepared.
const COMMITS: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Rewrapper {
    handles: Handles,
    unwrapper: Unwrapper,
    pace: Pace,
    damaged: Damaged,
}

/// A wrapped key version and the metadata that its AAD binds it to.
type Found = (Bound, Wrapped);

/// The active KEK epoch, the key versions to rewrap, and the cursor for the next batch.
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

    /// Rewraps key versions under the active KEK for one time slice. The commit is a
    /// compare-and-set: a version changed concurrently is skipped, and picked up later if
    /// necessary.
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

    /// Returns the next batch of key versions wrapped under `from`, skipping those known to be
    /// damaged.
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

    /// Rewraps a batch with concurrent HSM calls. Versions that fail to unwrap are recorded as
    /// damaged and left unchanged.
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
            // A newer KEK became active. The next pass rewraps these versions under that one.
            Err(Reject::StaleEpoch { .. }) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }
}

fn joined<T>(ended: Result<Result<T, Error>, tokio::task::JoinError>) -> Result<T, Error> {
    ended.map_err(|error| Error::Internal(error.to_string()))?
}
