//! Compares the corrupted member's audit files with the leader's.

use crate::{AuditFiles, Stretch};

pub(super) const SIDECAR: &[u8] = b"what a search knows of the first segment";

/// Checks that each audit leaf is either correct or reported as missing, then copies the missing
/// ones from the leader. Returns whether any were missing.
pub(super) fn mend(own: &AuditFiles, right: &AuditFiles) -> Result<bool, String> {
    let all: Vec<Stretch> = right.stretches(right.kept()).map(Result::unwrap).collect();
    let leaves: Vec<_> = all.iter().flat_map(Stretch::leaves).collect();
    let unserved = || {
        let (mut next, mut unserved) = (0, Vec::new());
        while next < right.kept().end {
            let Ok(stretch) = own.stretch(next) else {
                unserved.push(next);
                next += 1;
                continue;
            };
            if let Some((index, _)) =
                stretch.leaves().find(|leaf| leaves.binary_search(leaf).is_err())
            {
                return Err(format!("leaf {index} differs from the leader's"));
            }
            next = stretch.end();
        }
        Ok(unserved)
    };
    let (missing, holes) = (unserved()?, own.holes(own.kept()));
    if !holes.iter().cloned().flatten().eq(missing.iter().copied()) {
        return Err(format!("leaves {missing:?} are missing, but {holes:?} are reported"));
    }
    for hole in holes.into_iter().rev() {
        own.fill(&right.stretches(hole).rev().map(Result::unwrap).collect::<Vec<_>>())
            .map_err(|why| why.to_string())?;
    }
    if !unserved()?.is_empty() || own.sidecar(0).is_some_and(|found| found != SIDECAR) {
        return Err("leaves are still missing, or the sidecar differs".into());
    }
    Ok(!missing.is_empty())
}
