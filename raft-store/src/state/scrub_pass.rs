//! An incremental scan that checks all records against the state digest while writes continue.
//!
//! The scan keeps a digest of the records read so far, and writers update it when they change one
//! of them. At the end it must equal the state's digest. A point-in-time view would instead pin old
//! files for the whole scan, which takes a day. The scan restarts when the state moves to a new
//! snapshot, because building one verifies every record.

use model::{Records, StateReadError};

use crate::state::view::View;
use crate::storage::digest::DigestKey;
use crate::storage::state_meta::StateMeta;

#[derive(Debug)]
pub(super) struct ScrubPass {
    pub(super) generation: u64,
    /// The last key that was read.
    read_upto: Option<Vec<u8>>,
    totals: StateMeta,
}

impl ScrubPass {
    pub(super) fn begin(generation: u64) -> Self {
        Self { generation, read_upto: None, totals: StateMeta::default() }
    }

    /// Keeps the background corruption scan consistent with a concurrent write: if the scan has
    /// already passed the changed record, its running digest is updated to the new value. Called
    /// for every write, under the state machine's lock.
    pub(super) fn record_change(
        &mut self,
        key: &DigestKey,
        name: &[u8],
        before: Option<&[u8]>,
        after: Option<&[u8]>,
    ) {
        if self.read_upto.as_deref().is_some_and(|upto| name <= upto) {
            self.totals.update_totals(key, name, before, after);
        }
    }

    /// Scans up to `records` more records, and returns whether the scan is complete.
    pub(super) fn read(
        &mut self,
        view: &View<'_>,
        key: &DigestKey,
        records: usize,
    ) -> Result<bool, StateReadError> {
        let page = view.scan(&[], self.read_upto.as_deref(), records)?;
        for (name, value) in &page {
            self.totals.update_totals(key, name, None, Some(value));
        }
        let is_complete = page.len() < records;
        self.read_upto =
            page.into_iter().next_back().map(|(name, _)| name).or(self.read_upto.take());
        Ok(is_complete)
    }

    pub(super) fn has_same_totals(&self, state_meta: &StateMeta) -> bool {
        self.totals.has_same_totals(state_meta)
    }
}
