//! A past moment of the records, readable while they change.
//!
//! Its layers are never written to, except for the bits that hide records, and of those it has its
//! own copy. So reading takes no lock, and writers neither wait for it nor have to keep anything
//! for it.

use model::{Broken, Record};

use crate::note::Note;
use crate::state::layer::Layer;
use crate::state::merge::{Sources, merged};
use crate::state::recent::Recent;

#[derive(Debug)]
pub(crate) struct Frozen {
    /// As of that moment.
    pub(crate) note: Note,
    /// The generation that was in use.
    pub(super) generation: u64,
    /// The last run at that moment. Later changes are in later runs, or in none yet.
    pub(super) run: u32,
    pub(super) layers: Vec<Layer>,
    /// What was in no run yet.
    pub(super) recent: Recent,
}

impl Frozen {
    /// All records of that moment, in order.
    pub(crate) fn records(&self) -> impl Iterator<Item = Result<Record, Broken>> {
        let mut sources: Sources<'_> = vec![Box::new(self.recent.from(&[]).map(Ok))];
        for layer in &self.layers {
            sources.push(Box::new(layer.all()));
        }
        merged(sources)
    }
}
