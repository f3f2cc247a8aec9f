//! Read-only queries for audit sinks.

use super::state::Sink;
use crate::machine::records::{read, table};
use crate::machine::tables::{self, record_key};
use crate::machine::{Records, StateReadError};

pub fn sink(records: &dyn Records, id: &str) -> Result<Option<Sink>, StateReadError> {
    read(records, &sink_record_key(id))
}

/// Returns all audit sinks, ordered by id.
pub fn sinks(records: &dyn Records) -> Result<Vec<Sink>, StateReadError> {
    table(records, tables::SINK)
}

pub(super) fn sink_record_key(id: &str) -> Vec<u8> {
    record_key(tables::SINK, &[id.as_bytes()])
}
