//! `/v1/audit/witnesses`: external services that cosign checkpoints of the audit log.

use serde::{Deserialize, Serialize};

use crate::{Witness, WitnessConfig};

/// All witnesses of the audit log.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Witnesses {
    pub witnesses: Vec<Witness>,
}

/// Replaces the list of witnesses.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct UpdateWitnesses {
    pub witnesses: Vec<WitnessConfig>,
}
