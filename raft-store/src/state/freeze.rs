//! A point-in-time view of the records that stays readable while the state changes.
//!
//! The on-disk layers are immutable, and the view has its own copy of their deletion bitmaps.
//! Reading it takes no lock and puts no burden on writers.

use model::{Record, StateReadError};

use crate::state::layer::Layer;
use crate::state::memtable::Memtable;
use crate::state::merge::{Sources, merged};
use crate::storage::state_meta::StateMeta;

#[derive(Debug)]
pub(crate) struct FrozenState {
    /// The state's metadata when the view was taken.
    pub(crate) meta: StateMeta,
    /// The number of the sled directory that was active when the view was taken.
    pub(super) generation: u64,
    /// The number of the last sorted run that had been flushed when the view was taken.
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
            sources.push(Box::new(layer.all()));
        }
        merged(sources)
    }
}
