//! A point-in-time view of the state machine's records, which stays readable while writes continue.
//!
//! The view shares the immutable on-disk data, and copies the bitmaps that mark records in it as
//! overwritten or deleted. Reading it takes no lock and does not slow writers.

use model::{Record, StateReadError};

use crate::state::layer::{Caching, Layer};
use crate::state::memtable::Memtable;
use crate::state::merge::{Sources, merged};
use crate::storage::state_meta::StateMeta;

#[derive(Debug)]
pub(crate) struct FrozenState {
    /// The state machine's applied log ID, membership and digest when this point-in-time view was
    /// taken.
    pub(crate) meta: StateMeta,
    /// Identifies the sled directory (`gen-<n>`) that the state machine was using when this
    /// point-in-time view was taken.
    pub(super) generation: u64,
    /// The sequence number of the last memtable flush before this point-in-time view was taken.
    pub(super) run: u32,
    pub(super) layers: Vec<Layer>,
    /// A copy of the changes that had not been flushed yet.
    pub(super) memtable: Memtable,
}

impl FrozenState {
    /// Iterates over all records of the view in key order.
    pub(crate) fn records(&self) -> impl Iterator<Item = Result<Record, StateReadError>> {
        let mut sources: Sources<'_> = vec![Box::new(self.memtable.iter_from(&[]).map(Ok))];
        for layer in &self.layers {
            sources.push(Box::new(layer.iter_from(&[], Caching::Bypass)));
        }
        merged(sources, &[])
    }
}
