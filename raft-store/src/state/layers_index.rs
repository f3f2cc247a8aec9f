//! The saved index of a generation: all that startup would otherwise compute from the sorted runs.
//!
//! It lists every chunk, so a chunk that sled has lost is an error instead of a missing record. It
//! also says which records are superseded, so a lost update cannot uncover an older value.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::state::layer::Layer;
use crate::state::run::RunIndex;

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct LayersIndex {
    /// The sorted runs, oldest first. The base snapshot has its own index file.
    runs: Vec<Arc<RunIndex>>,
    /// The bitmap of superseded records of each layer, including the base snapshot.
    hidden: Vec<Vec<u64>>,
}

impl LayersIndex {
    pub(super) fn of(layers: &[Layer]) -> Self {
        let mut index = Self { runs: Vec::new(), hidden: Vec::new() };
        for layer in layers {
            index.push(layer);
        }
        index
    }

    pub(super) fn push(&mut self, layer: &Layer) {
        self.runs.extend(layer.run_index().cloned());
        self.hidden.push(layer.hidden().to_vec());
    }

    /// The size of the records in the sorted runs.
    pub(super) fn run_bytes(&self) -> u64 {
        self.runs.iter().flat_map(|run| &run.chunks).map(|chunk| u64::from(chunk.length)).sum()
    }

    /// Opens the layers without reading them. Returns `None` if the index does not fit `base`, or
    /// the number of runs in sled.
    pub(super) fn into_layers(
        self,
        base: Option<Layer>,
        tree: &sled::Db,
        run_count: u32,
    ) -> Option<Vec<Layer>> {
        if self.runs.len() != run_count as usize {
            return None;
        }
        let mut layers = Vec::from_iter(base);
        for (number, run) in (1..).zip(self.runs) {
            layers.push(Layer::run(tree.clone(), number, run).ok()?);
        }
        if !layers.iter().map(|layer| layer.hidden().len()).eq(self.hidden.iter().map(Vec::len)) {
            return None;
        }
        for (layer, hidden) in layers.iter_mut().zip(&self.hidden) {
            layer.set_hidden(hidden);
        }
        Some(layers)
    }
}
