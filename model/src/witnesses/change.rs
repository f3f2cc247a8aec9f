//! Commands that configure audit log witnesses and store their cosignatures.

use merkle_log::Hash;
use serde::{Deserialize, Serialize};

use super::state::Witness;
use crate::audit::AUDIT_FORMAT;
use crate::machine::changes;

changes! {
    /// A change to the audit log's witnesses.
    WitnessChange {
        SetWitnesses -> (),
        KeepCosignature -> (),
    }
}

#[expect(clippy::unused_self, reason = "all change enums have the same methods")]
impl WitnessChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // Audit records that a witness has not cosigned yet can block pruning. Removing the witness
        // or storing its cosignature can therefore free space, and is allowed on a nearly full
        // disk.
        true
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        matches!(self, Self::SetWitnesses(_))
    }
}

/// Replaces the list of witnesses. A witness whose key is unchanged keeps its last cosignature.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetWitnesses(pub Vec<Witness>);

/// Stores a witness's cosignature of an audit checkpoint. The node that proposes this command must
/// have verified it with the witness's public key, `vkey`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct KeepCosignature {
    pub vkey: String,
    pub size: u64,
    pub signature: Vec<u8>,
    pub proof_start: Vec<Hash>,
}
