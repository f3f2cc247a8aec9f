//! `/v1/cluster/operators`: the operators who sign for members, and how they are replaced.

use serde::{Deserialize, Serialize};

use crate::Bytes64;

/// The operators, and the statements of theirs that are in force.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterOperators {
    pub lineage_id: String,
    /// How often the operators were replaced.
    pub number: u32,
    /// Ed25519 public keys.
    pub operators: Vec<Bytes64>,
    /// How many of the operators must sign.
    pub threshold: u32,
    /// The signed statements about the members. The next operators confirm them.
    pub members: Vec<Bytes64>,
    /// The signed statements about the recovery kits.
    pub recovery_kits: Vec<Bytes64>,
}

/// The operators that replace the present ones.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotateOperators {
    /// The statement about the new operators.
    pub statement: Bytes64,
    /// Ed25519 signatures of as many present operators as must sign, and of every new operator,
    /// concatenated, 64 bytes each.
    pub signatures: Bytes64,
}
