//! The status of auto-bootstrap, in which nodes form a cluster without an operator.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The status of a cluster that its nodes bootstrapped automatically.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Installation {
    /// Whether the operator key is the one generated during bootstrap. Anyone with the shared
    /// secret has this key until `strongroom init` replaces it.
    pub operator_key_made: bool,
    /// Whether the cluster's initial token is still unused. `strongroom init` prints the token.
    pub first_token_waits: bool,
    /// The grant that lets the expected nodes join without operator approval. Absent once it has
    /// ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<InstallationGrant>,
}

/// The grant that lets the expected nodes join an automatically bootstrapped cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct InstallationGrant {
    /// Absent when the grant is valid until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// How many nodes the grant has admitted.
    pub uses: u32,
}
