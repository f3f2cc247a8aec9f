//! The cluster itself, and the formats of its state.

use model_types::{ClusterId, Epoch, Lineage, NodeId, Revision};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trust::Operators;

/// The newest format of the state that this program knows. The format in force is in the state
/// ([`Cluster::format`]); it selects the semantics of `apply` and the bytes under the digest.
///
/// 1. The first.
/// 2. Recovery kits, epochs that are escrowed to them, succession.
/// 3. Wraps counted by epoch, the policy of the KEK, lost slots and what they expose; enrolments:
///    challenges, replacements, grants; rotation of the CA and of the operators.
/// 4. The first token of a cluster that founded itself; callers that are not known are refused; safeguards;
///    the audit log; every algorithm, and the whole life of a key; bindings, policies, namespaces, issuers
///    and machines.
/// 5. More options for issuers and sinks; key versions that are published before they sign; accepted
///    exposures.
pub const FORMAT: u16 = 5;

/// The oldest format that this program reads, and the one in which every log begins:
/// [`crate::SwitchFormat`] leads on from there, so that a log is replayed as it was written.
pub const FORMAT_OLDEST: u16 = 1;

/// A state, a log or a cluster of a format that this node does not read.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[error(
    "format {found} is in force, this node reads up to format {most}: run a program that knows \
     format {found}, and leave `format_max` out of its configuration"
)]
pub struct NewerFormat {
    pub found: u16,
    pub most: u16,
}

/// Whether a node that reads up to `most` reads `found`.
pub fn readable(found: u16, most: u16) -> Result<(), NewerFormat> {
    if found > most { Err(NewerFormat { found, most }) } else { Ok(()) }
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Cluster {
    pub id: ClusterId,
    pub lineage: Lineage,
    pub format: u16,
    pub operators: Operators,
    pub next_node: NodeId,
    pub active_epoch: Epoch,
    pub latest_epoch: Epoch,
    /// The last change to members or epochs.
    pub revision: Revision,
}
