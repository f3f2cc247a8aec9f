//! Rewraps key versions under the active KEK.
//!
//! The work runs in short time slices, so that other reconciler steps are not delayed, and resumes
//! from the replicated state. The HSM processes the next batch while earlier batches are being
//! checked by another member and committed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use model::{KekEpoch, Reject, Rewrap, RewrappedVersion, WrappedMaterial, view};
use model_types::{KeyId, Version};
use pipeline::Error;
use tokio::task::JoinSet;
use tokio::time::Instant;
use wrapping::{KeyBinding, RewrappedKey, Unwrapper};

use super::damaged::DamagedVersions;
use super::rate_limit::{WrapRateLimiter, batch_size};
use super::rewrap_check::RewrapChecker;
use crate::handles::Handles;
use crate::metrics::KEK_REWRAPPED;

const TIME_SLICE: Duration = Duration::from_millis(250);
/// The number of concurrent HSM calls, each with `KEYS_PER_CALL` keys. This keeps the HSM busy but delays
/// client requests by less than a millisecond.
const MAX_CONCURRENT_CALLS: usize = 4;
pub(super) const KEYS_PER_CALL: usize = 4;
const KEYS_PER_CHECK: usize = 32;
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many batches may be committing while the next is prepared.
const MAX_PENDING_COMMITS: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Rewrapper {
    handles: Handles,
    unwrapper: Unwrapper,
    rate_limiter: WrapRateLimiter,
    damaged: DamagedVersions,
    pub(super) checker: Arc<RewrapChecker>,
}

/// A wrapped key version, with the key's identity and attributes, which form the AAD needed to
/// unwrap it.
type RewrapItem = (KeyBinding, WrappedMaterial);

/// The active KEK epoch, the key versions to rewrap, and the cursor for the next batch.
type RewrapBatch = (KekEpoch, Vec<RewrapItem>, Option<(KeyId, Version)>);

impl Rewrapper {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        rate_limiter: WrapRateLimiter,
        damaged: DamagedVersions,
        checker: Arc<RewrapChecker>,
    ) -> Self {
        Self { handles, unwrapper, rate_limiter, damaged, checker }
    }

    /// Rewraps key versions under the active KEK for one time slice. The commit is a
    /// compare-and-set: a version changed concurrently is skipped, and picked up later if
    /// necessary.
    pub(crate) async fn run_time_slice(&self, from: &KekEpoch) -> Result<(), Error> {
        let slice_end = Instant::now() + TIME_SLICE;
        let mut after = None;
        let mut committing = JoinSet::new();
        while Instant::now() < slice_end {
            let rate = self.rate_limiter.rate()?;
            let (active, batch, last) = self.next_batch(from, after, batch_size(rate))?;
            let Some(last) = last else { break };
            after = Some(last);
            self.rate_limiter.acquire(rate, batch.len()).await;
            let keys = self.rewrap_batch(from, &active, batch).await?;
            if committing.len() >= MAX_PENDING_COMMITS
                && let Some(committed) = committing.join_next().await
            {
                flatten_join_result(committed)?;
            }
            let rewrapper = self.clone();
            let from = from.clone();
            committing.spawn(async move { rewrapper.commit_batch(&from, &active, keys).await });
        }
        while let Some(committed) = committing.join_next().await {
            flatten_join_result(committed)?;
        }
        Ok(())
    }

    /// Returns the next batch of key versions wrapped under `from`, skipping those known to be
    /// damaged.
    fn next_batch(
        &self,
        from: &KekEpoch,
        after: Option<(KeyId, Version)>,
        limit: usize,
    ) -> Result<RewrapBatch, Error> {
        let damaged = self.damaged.all();
        self.handles.local.read(|view| {
            let active = pipeline::active_epoch(view)?;
            let listed = view::versions_under_epoch(view, from.epoch, after, limit)?;
            let last = listed.last().copied();
            let mut batch = Vec::with_capacity(listed.len());
            for (id, version) in listed {
                if damaged.contains(&(from.epoch, id, version)) {
                    continue;
                }
                let key = view::key_by_id(view, id)?;
                let record = view::version(view, id, version)?;
                if let (Some(key), Some(record)) = (key, record)
                    && let Some(wrapped) = &record.wrapped
                {
                    batch.push((
                        KeyBinding::for_version(self.handles.local.lineage(), &key, version),
                        wrapped.clone(),
                    ));
                }
            }
            Ok((active, batch, last))
        })
    }

    /// Rewraps a batch with concurrent HSM calls.
    async fn rewrap_batch(
        &self,
        from: &KekEpoch,
        active: &KekEpoch,
        batch: Vec<RewrapItem>,
    ) -> Result<Vec<RewrappedKey>, Error> {
        let slot = self.unwrapper.slot();
        let rewrap = |keys| wrapping::rewrap(slot, from.kek, wrapping::kek(active), keys);
        let calls: Vec<_> = batch.chunks(KEYS_PER_CALL).map(rewrap).collect();
        stream::iter(calls).buffer_unordered(MAX_CONCURRENT_CALLS).try_concat().await
    }

    /// Has a batch checked, and then commits it. Versions that fail to unwrap are recorded as damaged
    /// and left unchanged.
    async fn commit_batch(
        &self,
        from: &KekEpoch,
        active: &KekEpoch,
        keys: Vec<RewrappedKey>,
    ) -> Result<(), Error> {
        // Another member misses a stuck bit if it shares this token, and there may be no other.
        let tested = self.unwrapper.slot().self_test(hsm::KekId(active.kek.0)).await;
        tested.map_err(wrapping::hsm_error)?;
        let check = |keys| self.checker.check(from, active, keys);
        let checks: Vec<_> = keys.chunks(KEYS_PER_CHECK).map(check).collect();
        stream::iter(checks).buffer_unordered(MAX_CONCURRENT_CALLS).try_collect::<()>().await?;
        let mut items = Vec::with_capacity(keys.len());
        for RewrappedKey { binding: KeyBinding { key, version, .. }, new, .. } in keys {
            match new {
                Some(wrapped) => items.push(RewrappedVersion { key, version, wrapped }),
                None => self.damaged.add(from.epoch, key, version),
            }
        }
        if items.is_empty() {
            return Ok(());
        }
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        match self.handles.system.propose(Rewrap { from: from.epoch, items }, deadline).await? {
            Ok(rewrapped) => {
                KEK_REWRAPPED.add(rewrapped.into());
                Ok(())
            }
            // Another KEK became active while this batch was being rewrapped. The next run rewraps
            // the same key versions under that KEK.
            Err(Reject::StaleEpoch { .. }) => Ok(()),
            Err(reject) => Err(reject.into()),
        }
    }
}

fn flatten_join_result<T>(
    result: Result<Result<T, Error>, tokio::task::JoinError>,
) -> Result<T, Error> {
    result.map_err(|error| Error::Internal(error.to_string()))?
}
