//! Switches the state to a new base snapshot while writes continue.

use std::collections::BTreeSet;
use std::io;

use super::Store;
use crate::metrics::STATE_REBASES;
use crate::snapshots::SnapshotFile;
use crate::state::freeze::Frozen;
use crate::state::open_generation::Loaded;

/// Once at most this many changed keys remain, the rebase finishes under the write lock.
const HIDDEN_AT_ONCE: usize = 64;

impl Store {
    /// Makes `snapshot`, which was built from `frozen`, the new base of the state.
    ///
    /// Newer sorted runs are copied into a fresh sled directory, and records changed since are
    /// marked as superseded in the snapshot. Writes are blocked only for the last few keys. The
    /// next flush makes the switch durable by updating `CURRENT`; a restart before then uses the
    /// old directory. Does nothing if another snapshot was installed meanwhile.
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

    /// Brings `next` up to date and makes it the live state. Returns `false` if another snapshot
    /// was installed meanwhile.
    fn move_over(&self, frozen: &Frozen, mut next: Loaded) -> io::Result<bool> {
        {
            let mut named = self.named();
            self.make_durable(&mut named)?;
            let mut inner = self.inner_mut();
            // Start tracking changed keys, beginning with those in the memtable. Earlier changes
            // are in the sorted runs.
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
            // Once all sorted runs are copied, keep the lock so that no flush adds another.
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
            // Finish under the write lock if few changed keys remain or the backlog has stopped
            // halving.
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
