//! `/v1/cluster/operators`: the operator keys that approve cluster members, and their rotation.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Bytes64;

/// The operators' public keys, and their currently valid approvals of cluster members and recovery
/// kits.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterOperators {
    pub lineage_id: String,
    /// How many times the set of operators has been replaced.
    pub number: u32,
    /// The operators' Ed25519 public keys.
    pub operators: Vec<Bytes64>,
    /// How many of the operators must sign.
    pub threshold: u32,
    /// The operator-signed approvals of the current cluster members. When the operator keys are
    /// replaced, the new operators must confirm these approvals.
    pub members: Vec<Bytes64>,
    /// The operator-signed approvals of the recovery kits (offline key pairs for disaster
    /// recovery).
    pub recovery_kits: Vec<Bytes64>,
    /// The names of the operators who have one, by their public key in hexadecimal.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, String>,
}

/// A request to replace the cluster's operators.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RotateOperators {
    /// The encoded description of the new operator keys, which the current and the new operators
    /// sign.
    pub statement: Bytes64,
    /// Ed25519 signatures from the required number of current operators and from every new
    /// operator, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}

/// A request to give names to operators.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NameOperators {
    /// The encoded names and public keys, as `strongroom cluster operators name` builds them.
    pub statement: Bytes64,
    /// Ed25519 signatures from the required number of operators, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}
