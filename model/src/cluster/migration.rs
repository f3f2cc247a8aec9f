//! What the state of an older cluster needs before a node serves from it.

use super::state::FORMAT_SERVED;
use crate::machine::{Records, StateReadError};
use crate::view;

/// A command that an older cluster must commit before it serves, in the order of the variants.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum MigrationStep {
    /// Switch to [`FORMAT_SERVED`].
    SwitchFormat,
    BeginAudit,
    BeginAccess,
}

/// Returns the first step that the state lacks, or `None` if a node may serve from it. The empty
/// state of a node that has just joined lacks all of them.
pub fn next_migration_step(records: &dyn Records) -> Result<Option<MigrationStep>, StateReadError> {
    Ok(if view::cluster(records)?.is_none_or(|cluster| cluster.format < FORMAT_SERVED) {
        Some(MigrationStep::SwitchFormat)
    } else if view::audit_head(records)?.is_none() {
        Some(MigrationStep::BeginAudit)
    } else if view::access(records)?.is_none() {
        Some(MigrationStep::BeginAccess)
    } else {
        None
    })
}
