//! What can happen to witnesses.

use merkle_log::Hash;
use serde::{Deserialize, Serialize};

use super::state::Witness;
use crate::machine::changes;
use crate::trail::AUDIT_FORMAT;

changes! {
    /// What can happen to witnesses.
    WitnessChange {
        SetWitnesses -> (),
        KeepCosignature -> (),
    }
}

#[expect(clippy::unused_self, reason = "every noun is asked the same")]
impl WitnessChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        AUDIT_FORMAT
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        // It may be what holds up a prune.
        true
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        matches!(self, Self::SetWitnesses(_))
    }
}

/// Replaces the list. One whose key stays keeps its cosignature.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct SetWitnesses(pub Vec<Witness>);

/// The proposer has verified the signature with this key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct KeepCosignature {
    pub vkey: String,
    pub size: u64,
    pub signature: Vec<u8>,
    pub proof_start: Vec<Hash>,
}
