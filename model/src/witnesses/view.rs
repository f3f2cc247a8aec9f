//! Read-only queries for audit log witnesses.

use super::state::{Witness, WitnessCosignature};
use crate::machine::records::table;
use crate::machine::{Records, StateReadError, tables};

/// Returns all witnesses with their latest cosignatures, ordered by name.
pub fn witnesses(
    records: &dyn Records,
) -> Result<Vec<(Witness, WitnessCosignature)>, StateReadError> {
    Ok(table(records, tables::WITNESS)?
        .into_iter()
        .zip(table(records, tables::WITNESSED)?)
        .collect())
}
