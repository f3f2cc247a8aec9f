//! Rotates many keys at once after a restore, a recovery or the loss of an HSM.
//!
//! Keys are processed in rate-limited batches, in ID order. The cluster's internal keys are
//! skipped, because rotation would invalidate what they signed. A key is also skipped if an
//! unannounced new version could break the applications that use it: see [`Key::is_left_to_owner`].

use model::{KekEpoch, Key, NextVersion, Records, Reject, view};
use model_types::{Family, KeyId, Namespace};
use pipeline::{Error, SystemChange};
use tokio::time::Instant;
use wrapping::{KeyBinding, Unwrapper};

use super::rate_limit::{WrapRateLimiter, batch_size};
use crate::handles::Handles;

const MAX_BATCH_SIZE: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct BulkRotator {
    pub(crate) handles: Handles,
    unwrapper: Unwrapper,
    pub(crate) rate_limiter: WrapRateLimiter,
}

/// Returns how many keys to rotate per batch at `rate` keys per second. Batches are small, so that
/// waiting for the rate limiter neither holds up other KEK and membership work nor exceeds the
/// commit deadline.
fn keys_per_batch(rate: u32) -> usize {
    batch_size(rate).min(MAX_BATCH_SIZE)
}

/// Returns the next batch of keys. A batch ends at its first RSA key, which takes seconds to
/// generate.
pub(crate) fn next_keys(
    records: &dyn Records,
    after: Option<KeyId>,
    rate: u32,
) -> Result<Vec<Key>, Error> {
    let mut keys = view::keys_by_id(records, after, keys_per_batch(rate))?;
    if let Some(slow) = keys.iter().position(|key| key.algorithm.family() == Family::Rsa) {
        keys.truncate(slow + 1);
    }
    Ok(keys)
}

impl BulkRotator {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        rate_limiter: WrapRateLimiter,
    ) -> Self {
        Self { handles, unwrapper, rate_limiter }
    }

    /// Generates and wraps a new version for each key that is eligible for automatic rotation.
    pub(crate) async fn next_versions(
        &self,
        keys: Vec<Key>,
        epoch: &KekEpoch,
        rate: u32,
    ) -> Result<Vec<NextVersion>, Error> {
        let is_eligible = |key: &Key| {
            let is_user_key = key.namespace != Namespace::system();
            is_user_key && key.may_protect_again() && !key.is_left_to_owner()
        };
        let keys: Vec<Key> = keys.into_iter().filter(is_eligible).collect();
        self.rate_limiter.acquire(rate, keys.len()).await;
        let mut items = Vec::with_capacity(keys.len());
        for key in keys {
            let next =
                KeyBinding::for_version(self.handles.local.lineage(), &key, key.latest().next());
            let wrapped = self.unwrapper.generate_wrapped(epoch, &next).await?;
            items.push(NextVersion { key: key.id, from: key.latest(), wrapped });
        }
        Ok(items)
    }

    /// Commits the new key versions. Returns `false` if the KEK was rotated in the meantime, in
    /// which case the next pass regenerates them.
    pub(crate) async fn commit_versions<C: SystemChange>(
        &self,
        change: C,
        deadline: Instant,
    ) -> Result<bool, Error> {
        match self.handles.system.propose_once(change, deadline).await? {
            Ok(_) => Ok(true),
            Err(Reject::StaleEpoch { .. }) => Ok(false),
            Err(reject) => Err(reject.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_fits_in_one_second_of_the_rate_limit() {
        for rate in 1..2_000 {
            let keys = keys_per_batch(rate);
            assert!((1..=rate as usize).contains(&keys), "{keys} at {rate} a second");
        }
        assert_eq!((keys_per_batch(0), keys_per_batch(1_000)), (MAX_BATCH_SIZE, MAX_BATCH_SIZE));
    }
}
