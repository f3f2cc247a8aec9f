//! The audit files of the damaged member, against those of its leader.

use crate::{AuditFiles, Stretch};

pub(super) const SIDECAR: &[u8] = b"what a search knows of the first segment";

/// Each leaf is served right or shown as a hole, and the leader's leaves fill the holes. Returns whether there
/// were any.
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
                return Err(format!("leaf {index} is another"));
            }
            next = stretch.end();
        }
        Ok(unserved)
    };
    let (missing, holes) = (unserved()?, own.holes(own.kept()));
    if !holes.iter().cloned().flatten().eq(missing.iter().copied()) {
        return Err(format!("it lacks {missing:?}, and shows {holes:?}"));
    }
    for hole in holes.into_iter().rev() {
        own.fill(&right.stretches(hole).rev().map(Result::unwrap).collect::<Vec<_>>())
            .map_err(|why| why.to_string())?;
    }
    if !unserved()?.is_empty() || own.sidecar(0).is_some_and(|found| found != SIDECAR) {
        return Err("leaves stay missing, or the sidecar is another".into());
    }
    Ok(!missing.is_empty())
}
