//! An incremental scan that checks all records against the state digest while writes continue.
//!
//! The scan keeps a digest of the records read so far, and writers update it when they change one
//! of them. At the end it must equal the state's digest. A point-in-time view would instead pin old
//! files for the whole scan, which takes a day. The scan restarts when the state moves to a new
//! snapshot, because building one verifies every record.

use model::{Broken, Records};

use crate::state::view::View;
use crate::storage::digest::SetKey;
use crate::storage::state_meta::Note;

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

    /// Updates the scan's digest if the changed record has already been scanned. Called for every
    /// write, under the store's lock.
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

    /// Scans up to `records` more records, and returns whether the scan is complete.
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
