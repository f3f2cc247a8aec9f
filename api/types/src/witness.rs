//! `/v1/audit/witnesses`: who cosigns the audit log from outside.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A witness (c2sp.org/tlog-witness).
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Witness {
    pub name: String,
    pub url: String,
    pub vkey: String,
    /// Of the last checkpoint that it cosigned; 0 before the first.
    pub size: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// All witnesses.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Witnesses {
    pub witnesses: Vec<Witness>,
}

/// Replaces the list of witnesses.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UpdateWitnesses {
    pub witnesses: Vec<WitnessConfig>,
}

/// A witness that knows the origin and the key of this log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WitnessConfig {
    /// Default: the name in its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What stands before `/add-checkpoint`.
    pub url: String,
    /// Its verifier key, of type 0x04 (Ed25519) or 0x06 (ML-DSA-44).
    pub vkey: String,
}
