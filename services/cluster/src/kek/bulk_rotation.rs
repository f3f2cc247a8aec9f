//! Bulk key rotation after a restore, a recovery or the loss of an HSM.
//!
//! Keys are processed in rate-limited batches, in ID order. System keys are skipped, because
//! rotation would invalidate what they signed. So are keys whose callers a new version would break:
//! see [`Key::is_left_to_owner`].

use model::{KekEpoch, Key, NextVersion, Records, Reject, view};
use model_types::{Family, KeyId, Namespace};
use pipeline::{Error, SystemChange};
use tokio::time::Instant;
use wrapping::{Bound, Unwrapper};

use super::rate_limit::{Pace, batch};
use crate::handles::Handles;

const BATCH: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct Renewal {
    pub(crate) handles: Handles,
    unwrapper: Unwrapper,
    pub(crate) pace: Pace,
}

/// Returns the number of keys per batch. It is small enough that waiting for the rate limit neither
/// delays other reconciler steps nor misses the commit deadline.
fn at_once(rate: u32) -> usize {
    batch(rate).min(BATCH)
}

/// Returns the next batch of keys. A batch ends at its first RSA key, which takes seconds to
/// generate.
pub(crate) fn next_keys(
    records: &impl Records,
    after: Option<KeyId>,
    rate: u32,
) -> Result<Vec<Key>, Error> {
    let mut keys = view::keys_by_id(records, after, at_once(rate))?;
    if let Some(slow) = keys.iter().position(|key| key.algorithm.family() == Family::Rsa) {
        keys.truncate(slow + 1);
    }
    Ok(keys)
}

impl Renewal {
    pub(crate) fn new(handles: Handles, unwrapper: Unwrapper, pace: Pace) -> Self {
        Self { handles, unwrapper, pace }
    }

    /// Generates and wraps a new version for each key that is eligible for automatic rotation.
    pub(crate) async fn next_versions(
        &self,
        keys: Vec<Key>,
        epoch: &KekEpoch,
        rate: u32,
    ) -> Result<Vec<NextVersion>, Error> {
        let rotates = |key: &Key| {
            let callers = key.namespace != Namespace::system();
            callers && key.may_protect_again() && !key.is_left_to_owner()
        };
        let keys: Vec<Key> = keys.into_iter().filter(rotates).collect();
        self.pace.take(rate, keys.len()).await;
        let mut items = Vec::with_capacity(keys.len());
        for key in keys {
            let next = Bound::of(self.handles.local.lineage(), &key, key.latest().next());
            let wrapped = self.unwrapper.make(epoch, &next).await?;
            items.push(NextVersion { key: key.id, from: key.latest(), wrapped });
        }
        Ok(items)
    }

    /// Commits the new key versions. Returns `false` if the KEK was rotated in the meantime, in
    /// which case the next pass regenerates them.
    pub(crate) async fn give_next_versions<C: SystemChange>(
        &self,
        change: C,
        until: Instant,
    ) -> Result<bool, Error> {
        match self.handles.system.propose_once(change, until).await? {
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
    fn what_is_taken_at_once_is_wrapped_within_a_second() {
        for rate in 1..2_000 {
            let keys = at_once(rate);
            assert!((1..=rate as usize).contains(&keys), "{keys} at {rate} a second");
        }
        assert_eq!((at_once(0), at_once(1_000)), (BATCH, BATCH));
    }
}
