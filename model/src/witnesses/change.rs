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
    /// Returns the oldest state format version that supports this change.
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // A lagging witness can block audit log pruning, so these changes can free disk space.
        true
    }

    /// Whether this change stores caller-supplied text, so that its record size must be checked.
    pub(crate) fn stores_caller_text(&self) -> bool {
        matches!(self, Self::SetWitnesses(_))
    }
}

/// Replaces the list of witnesses. A witness whose key is unchanged keeps its last cosignature.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetWitnesses(pub Vec<Witness>);

/// Stores a witness's cosignature. The proposer must have verified it with `vkey`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct KeepCosignature {
    pub vkey: String,
    pub size: u64,
    pub signature: Vec<u8>,
    pub proof_start: Vec<Hash>,
}
