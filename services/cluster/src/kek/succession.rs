//! Rotates all keys after a restore or recovery, so that each has a version under a KEK that the
//! old cluster's HSMs never held.
//!
//! The restore itself runs offline and records the pending rotation in the replicated state, so any
//! leader can continue it.

use model::{RotateSucceeded, Succession, view};
use pipeline::{Error, active_epoch};
use tokio::time::Instant;

use super::bulk_rotation::{BulkRotator, next_keys};
use crate::metrics::{SUCCESSION_KEYS, SUCCESSION_KEYS_ROTATED};

/// Rotates the next batch of keys inherited from the old cluster. System keys are only rewrapped
/// under the new KEK, so that their signatures stay valid.
pub(crate) async fn rotate(rotator: &BulkRotator, deadline: Instant) -> Result<(), Error> {
    let rate = rotator.rate_limiter.rate()?;
    let (last, keys, epoch) = rotator.handles.local.read(|view| {
        let last = view::successions(view)?.pop();
        let after = last.as_ref().and_then(|last| last.rotation.upto);
        let keys = next_keys(view, after, rate)?;
        Ok::<_, Error>((last, keys, active_epoch(view)?))
    })?;
    let Some(last) = last else { return Ok(()) };
    let upto = keys.last().map(|key| key.id);
    let passed = keys.len() as u64;
    let items = rotator.next_versions(keys, &epoch, rate).await?;
    let change = RotateSucceeded { upto, passed, items };
    if !rotator.commit_versions(change, deadline).await? {
        return Ok(());
    }
    publish_metrics(&last, passed);
    if upto.is_none() {
        tracing::info!(
            keys = last.rotation.passed,
            "finished rotating keys; `status` lists those left to their owners"
        );
    }
    Ok(())
}

fn publish_metrics(last: &Succession, passed: u64) {
    SUCCESSION_KEYS.set(last.rotation.keys);
    SUCCESSION_KEYS_ROTATED.set(last.rotation.passed + passed);
}
