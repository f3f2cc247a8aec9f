//! Commands that configure audit log witnesses and store their cosignatures.

use merkle_log::Hash;
use serde::{Deserialize, Serialize};

use super::state::Witness;
use crate::machine::changes;

changes! {
    // Audit records that a witness has not cosigned yet can block pruning. Removing the witness or
    // storing its cosignature can therefore free space, and is allowed on a nearly full disk.
    /// A change to the audit log's witnesses.
    WitnessChange(change) {
        SetWitnesses -> (), since 4, reserve true, text true, sensitive [];
        KeepCosignature -> (), since 4, reserve true, text false, sensitive [];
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
