//! Rotates every key that a lost HSM could decrypt.

use model::{RotateExposed, view};
use model_types::NodeId;
use pipeline::{Error, active_epoch};
use tokio::time::Instant;

use super::bulk_rotation::{BulkRotator, next_keys};

/// Rotates the next batch of keys whose primary version is exposed, meaning that `node`'s lost HSM
/// could unwrap it. The cluster's internal (system) keys are skipped and stay listed as exposed.
pub(crate) async fn rotate(
    rotator: &BulkRotator,
    node: NodeId,
    deadline: Instant,
) -> Result<(), Error> {
    let rate = rotator.rate_limiter.rate()?;
    let (exposure, keys, epoch) = rotator.handles.local.read(|view| {
        let exposures = view::exposures(view)?;
        let exposure = exposures.into_iter().find(|exposure| exposure.node == node);
        let after = exposure.as_ref().and_then(|exposure| exposure.rotation.upto);
        let mut keys = Vec::new();
        for key in next_keys(view, after, rate)? {
            let primary = view::version(view, key.id, key.primary)?;
            let since = match (&exposure, primary) {
                (Some(exposure), Some(primary)) => {
                    let only = std::slice::from_ref(exposure);
                    view::exposed_at(view, only, key.id, &primary)?
                }
                _ => None,
            };
            keys.push((key, since.is_some()));
        }
        Ok::<_, Error>((exposure, keys, active_epoch(view)?))
    })?;
    let Some(exposure) = exposure else { return Ok(()) };
    let upto = keys.last().map(|(key, _)| key.id);
    let passed = keys.len() as u64;
    let exposed = keys.into_iter().filter_map(|(key, exposed)| exposed.then_some(key));
    let items = rotator.next_versions(exposed.collect(), &epoch, rate).await?;
    let change = RotateExposed { node, upto, passed, items };
    if !rotator.commit_versions(change, deadline).await? {
        return Ok(());
    }
    if upto.is_none() {
        let keys = exposure.rotation.passed;
        tracing::info!(
            node = node.0,
            keys,
            "finished rotating exposed keys; `status` lists those left to their owners"
        );
    }
    Ok(())
}
