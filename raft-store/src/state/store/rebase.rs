//! Moves the state onto a new snapshot while it goes on changing.

use std::collections::BTreeSet;
use std::io;

use super::Store;
use crate::metrics::STATE_REBASES;
use crate::snapshots::SnapshotFile;
use crate::state::freeze::Frozen;
use crate::state::loaded::Loaded;

/// Records of a new base that are hidden under the lock, while nothing is applied.
const HIDDEN_AT_ONCE: usize = 64;

impl Store {
    /// Moves the state onto a snapshot of the frozen moment: copies the later runs into a new
    /// generation, and hides in the snapshot what has changed since. The state keeps changing
    /// meanwhile, except while the last few records are hidden. The next flush makes the move
    /// durable and updates `CURRENT`; a start before that finds the old generation. Does nothing if
    /// another generation was installed meanwhile.
    pub(crate) fn rebase(&self, frozen: &Frozen, snapshot: &SnapshotFile) -> io::Result<()> {
        let next = self.generations.over(snapshot)?;
        let number = next.number;
        let moved = self.move_over(frozen, next);
        if let Ok(true) = moved {
            STATE_REBASES.inc();
        } else {
            self.inner_mut().watched = None;
            self.generations.remove(number);
        }
        moved.map(drop)
    }

    /// Returns whether the state was moved.
    fn move_over(&self, frozen: &Frozen, mut next: Loaded) -> io::Result<bool> {
        {
            let mut named = self.named();
            self.make_durable(&mut named)?;
            let mut inner = self.inner_mut();
            // From here on, changed names are collected. Earlier changes are in the runs or in
            // `recent`.
            inner.watched = Some(inner.loaded.recent_names());
        }
        let mut adopted = frozen.run;
        let _named = loop {
            let named = self.named();
            let runs = {
                let inner = self.inner();
                if inner.loaded.number != frozen.generation {
                    return Ok(false);
                }
                inner.loaded.runs_after(adopted).to_vec()
            };
            // While this lock is held, no run is written.
            if runs.is_empty() {
                break named;
            }
            drop(named);
            for run in &runs {
                next.adopt(run).map_err(io::Error::other)?;
                adopted += 1;
            }
        };
        let mut before = usize::MAX;
        let old = loop {
            let mut inner = self.inner_mut();
            let names = inner.watched.replace(BTreeSet::new()).unwrap_or_default();
            // Few names are left, or their number no longer shrinks much.
            if names.len() <= HIDDEN_AT_ONCE || names.len() > before / 2 {
                next.hide(&names).map_err(io::Error::other)?;
                next.succeed(&mut inner.loaded, frozen.run).map_err(io::Error::other)?;
                inner.watched = None;
                break std::mem::replace(&mut inner.loaded, next);
            }
            drop(inner);
            next.hide(&names).map_err(io::Error::other)?;
            before = names.len();
        };
        drop(old);
        Ok(true)
    }
}
