//! Read-only queries for audit sinks.

use super::state::Sink;
use crate::machine::records::{read, table};
use crate::machine::tables::{self, key_of};
use crate::machine::{Broken, Records};

pub fn sink(records: &impl Records, id: &str) -> Result<Option<Sink>, Broken> {
    read(records, &place(id))
}

/// Returns all audit sinks, ordered by id.
pub fn sinks(records: &impl Records) -> Result<Vec<Sink>, Broken> {
    table(records, tables::SINK)
}

pub(super) fn place(id: &str) -> Vec<u8> {
    key_of(tables::SINK, &[id.as_bytes()])
}
