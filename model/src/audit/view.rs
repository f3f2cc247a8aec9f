//! Read-only queries for the audit log's state.

use merkle_log::{Hash, Subtree};
use model_types::{Time, TokenId};

use super::record_keys as at;
use super::state::{AuditHead, AuditLog, AuditMark, AuditSettings, CosignedHead};
use crate::machine::records::read;
use crate::machine::{Records, StateReadError};
use crate::{sinks, witnesses};

/// Returns the audit log's tree head, or `None` if the log is not initialized.
pub fn audit_head(records: &dyn Records) -> Result<Option<AuditHead>, StateReadError> {
    read(records, &at::audit_head())
}

pub fn audit_log(records: &dyn Records) -> Result<Option<AuditLog>, StateReadError> {
    read(records, &at::audit_log())
}

/// Returns the newest audit checkpoint that a majority of the members has cosigned.
pub fn cosigned(records: &dyn Records) -> Result<Option<CosignedHead>, StateReadError> {
    read(records, &at::cosigned())
}

/// Returns the hash of a subtree of the audit log's Merkle tree, if the replicated state stores it.
/// It stores the subtrees that cover at least one whole audit log file, and those needed for tiles
/// (downloadable blocks of hashes) that span several files.
pub fn audit_subtree(
    records: &dyn Records,
    subtree: Subtree,
) -> Result<Option<Hash>, StateReadError> {
    read(records, &at::audit_subtree(subtree))
}

/// Returns the timestamp of the last leaf in an audit log file, and the size of the whole log in
/// bytes up to that leaf.
pub fn audit_mark(
    records: &dyn Records,
    segment: u64,
) -> Result<Option<AuditMark>, StateReadError> {
    read(records, &at::audit_mark(segment))
}

/// Returns when a token last appeared in the audit log, to within a second.
pub fn token_use(records: &dyn Records, id: TokenId) -> Result<Option<Time>, StateReadError> {
    read(records, &at::token_use(id))
}

pub fn audit_settings(records: &dyn Records) -> Result<AuditSettings, StateReadError> {
    Ok(read(records, &at::audit_settings())?.unwrap_or_default())
}

/// Returns a label for each consumer of the audit log (sink or witness), with the index of the
/// oldest leaf that it still needs. The labels are written to the audit log, so their wording must
/// not change.
pub fn leaves_needed(records: &dyn Records) -> Result<Vec<(String, u64)>, StateReadError> {
    let sinks = sinks::view::sinks(records)?
        .into_iter()
        .map(|it| (format!("sink {}", it.id), it.position()));
    let witnesses = witnesses::view::witnesses(records)?.into_iter();
    Ok(sinks
        .chain(witnesses.map(|(it, last)| (format!("witness {}", it.name), last.size)))
        .collect())
}
