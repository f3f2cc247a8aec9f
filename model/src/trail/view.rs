//! Questions about the audit log, asked of one view.

use merkle_log::{Hash, Subtree};
use model_types::{Time, TokenId};

use super::place as at;
use super::state::{AuditHead, AuditLog, AuditMark, AuditSettings, Cosigned};
use crate::machine::records::read;
use crate::machine::{Broken, Records};
use crate::{sinks, witnesses};

/// `None` until the log has begun.
pub fn audit_head(records: &impl Records) -> Result<Option<AuditHead>, Broken> {
    read(records, &at::audit_head())
}

pub fn audit_log(records: &impl Records) -> Result<Option<AuditLog>, Broken> {
    read(records, &at::audit_log())
}

pub fn cosigned(records: &impl Records) -> Result<Option<Cosigned>, Broken> {
    read(records, &at::cosigned())
}

/// The hash of a complete subtree that is a segment or larger, or that stands in a tile over several segments.
pub fn audit_subtree(records: &impl Records, subtree: Subtree) -> Result<Option<Hash>, Broken> {
    read(records, &at::audit_subtree(subtree))
}

/// Where the log stood at the end of the segment with this number.
pub fn audit_mark(records: &impl Records, segment: u64) -> Result<Option<AuditMark>, Broken> {
    read(records, &at::audit_mark(segment))
}

/// When a token last had a leaf, to the second.
pub fn token_use(records: &impl Records, id: TokenId) -> Result<Option<Time>, Broken> {
    read(records, &at::token_use(id))
}

pub fn audit_settings(records: &impl Records) -> Result<AuditSettings, Broken> {
    Ok(read(records, &at::audit_settings())?.unwrap_or_default())
}

/// Each sink and witness, with the first leaf that it has not got.
pub fn leaves_needed(records: &impl Records) -> Result<Vec<(String, u64)>, Broken> {
    let sinks = sinks::view::sinks(records)?
        .into_iter()
        .map(|it| (format!("sink {}", it.id), it.position()));
    let witnesses = witnesses::view::witnesses(records)?.into_iter();
    Ok(sinks
        .chain(witnesses.map(|(it, last)| (format!("witness {}", it.name), last.size)))
        .collect())
}
