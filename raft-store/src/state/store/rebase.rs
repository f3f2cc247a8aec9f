//! Switches the state machine to a newly built snapshot while writes continue. Its data consists of
//! a base snapshot plus later changes in sled, so the switch lets it drop the changes that the new
//! snapshot includes.

use std::collections::BTreeSet;
use std::io;

use super::StateStore;
use crate::metrics::STATE_REBASES;
use crate::snapshots::SnapshotFile;
use crate::state::freeze::FrozenState;
use crate::state::open_generation::OpenGeneration;

/// The switch to a new snapshot catches up with concurrent writes in rounds. Once a round has at
/// most this many changed keys, writes are blocked and the switch completes.
const FINAL_BATCH_KEYS: usize = 64;

impl StateStore {
    /// Makes `snapshot`, which was built from `frozen`, the new base of the state.
    ///
    /// Newer sorted runs are copied into a fresh sled directory, and records changed since are
    /// marked as superseded in the snapshot. Writes are blocked only for the last few keys. The
    /// next flush makes the switch durable by updating `CURRENT`; a restart before then uses the
    /// old directory. Does nothing if another snapshot was installed meanwhile.
    pub(crate) fn rebase(&self, frozen: &FrozenState, snapshot: &SnapshotFile) -> io::Result<()> {
        let next = self.generations.create_from_snapshot(snapshot)?;
        let number = next.number;
        let moved = self.switch_to(frozen, next);
        if let Ok(true) = moved {
            STATE_REBASES.inc();
        } else {
            self.inner_mut().changed_keys = None;
            self.generations.remove(number);
        }
        moved.map(drop)
    }

    /// Copies the writes made since `frozen` into `next`, a database based on the new snapshot, and
    /// makes it the active database. Returns `false` if another snapshot was installed meanwhile.
    fn switch_to(&self, frozen: &FrozenState, mut next: OpenGeneration) -> io::Result<bool> {
        {
            let mut flush_guard = self.durable_generation();
            self.make_durable(&mut flush_guard)?;
            let mut inner = self.inner_mut();
            // Start tracking the keys whose values in the new snapshot are outdated, beginning with
            // those in the memtable. Changes already flushed to sled are copied separately below.
            inner.changed_keys = Some(inner.loaded.memtable_keys());
        }
        let mut adopted = frozen.run;
        let _flush_guard = loop {
            let flush_guard = self.durable_generation();
            let runs = {
                let inner = self.inner();
                if inner.loaded.number != frozen.generation {
                    return Ok(false);
                }
                inner.loaded.runs_after(adopted).to_vec()
            };
            // Once every flushed memtable has been copied to the new database, keep holding the
            // flush lock, so that no more are flushed to the old one.
            if runs.is_empty() {
                break flush_guard;
            }
            drop(flush_guard);
            for run in &runs {
                next.copy_run(run).map_err(io::Error::other)?;
                adopted += 1;
            }
        };
        let mut before = usize::MAX;
        let old = loop {
            let mut inner = self.inner_mut();
            let names = inner.changed_keys.replace(BTreeSet::new()).unwrap_or_default();
            // Block writers and complete the switch to the new snapshot if few changed keys remain.
            // Also do so if this round did not halve their number, because the loop might never
            // catch up.
            if names.len() <= FINAL_BATCH_KEYS || names.len() > before / 2 {
                next.hide(&names).map_err(io::Error::other)?;
                next.take_over(&mut inner.loaded, frozen.run).map_err(io::Error::other)?;
                inner.changed_keys = None;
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
