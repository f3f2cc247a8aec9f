//! A slow pass over all records while they change, to check them against the digest.
//!
//! The pass sums the records it has read. Whoever changes one of those updates the sum as well, so
//! the pass keeps no copy of anything, and at its end the sum must equal the current digest. (A
//! frozen moment, as snapshots use it, would keep its generation's files for the whole pass: too
//! long for a pass that takes a day.) A new generation starts a new pass, because building one
//! reads and sums everything.

use model::{Broken, Records};

use crate::digest::SetKey;
use crate::note::Note;
use crate::state::view::View;

#[derive(Debug)]
pub(super) struct Pass {
    pub(super) generation: u64,
    /// The last key that was read.
    read_upto: Option<Vec<u8>>,
    sums: Note,
}

impl Pass {
    pub(super) fn begin(generation: u64) -> Self {
        Self { generation, read_upto: None, sums: Note::default() }
    }

    /// Called for every changed record, under the store's lock.
    pub(super) fn changed(
        &mut self,
        key: &SetKey,
        name: &[u8],
        before: Option<&[u8]>,
        after: Option<&[u8]>,
    ) {
        if self.read_upto.as_deref().is_some_and(|upto| name <= upto) {
            self.sums.count(key, name, before, after);
        }
    }

    /// Reads further, and returns whether that completed the pass.
    pub(super) fn read(
        &mut self,
        view: &View<'_>,
        key: &SetKey,
        records: usize,
    ) -> Result<bool, Broken> {
        let found = view.scan(&[], self.read_upto.as_deref(), records)?;
        for (name, value) in &found {
            self.sums.count(key, name, None, Some(value));
        }
        let rest = found.len() < records;
        self.read_upto =
            found.into_iter().next_back().map(|(name, _)| name).or(self.read_upto.take());
        Ok(rest)
    }

    pub(super) fn sums_to(&self, note: &Note) -> bool {
        self.sums.sums_to(note)
    }
}
