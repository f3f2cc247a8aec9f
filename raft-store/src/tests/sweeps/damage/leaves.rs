//! Compares the corrupted member's audit files with the leader's.

use crate::{AuditFiles, LeafBatch};

pub(super) const SIDECAR: &[u8] = b"search index of the first segment";

/// Checks that each audit leaf is either correct or reported as missing, then copies the missing
/// ones from the leader. Returns whether any were missing.
pub(super) fn verify_and_repair(own: &AuditFiles, leader: &AuditFiles) -> Result<bool, String> {
    let all: Vec<LeafBatch> = leader.batches(leader.retained_range()).map(Result::unwrap).collect();
    let leaves: Vec<_> = all.iter().flat_map(LeafBatch::leaves).collect();
    let unserved = || {
        let mut next = 0;
        let mut unserved = Vec::new();
        while next < leader.retained_range().end {
            let Ok(batch) = own.read_batch(next) else {
                unserved.push(next);
                next += 1;
                continue;
            };
            if let Some((index, _)) =
                batch.leaves().find(|leaf| leaves.binary_search(leaf).is_err())
            {
                return Err(format!("leaf {index} differs from the leader's"));
            }
            next = batch.end();
        }
        Ok(unserved)
    };
    let missing = unserved()?;
    let holes = own.holes(own.retained_range());
    if !holes.iter().cloned().flatten().eq(missing.iter().copied()) {
        return Err(format!("leaves {missing:?} are missing, but {holes:?} are reported"));
    }
    for hole in holes.into_iter().rev() {
        own.fill(&leader.batches(hole).rev().map(Result::unwrap).collect::<Vec<_>>())
            .map_err(|reason| reason.to_string())?;
    }
    if !unserved()?.is_empty() || own.sidecar(0).is_some_and(|actual| actual != SIDECAR) {
        return Err("leaves are still missing, or the sidecar differs".into());
    }
    Ok(!missing.is_empty())
}
