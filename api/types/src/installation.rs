//! How a cluster that its nodes founded admits members, and what an operator still has to do.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The state of a cluster that its nodes founded by themselves.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Installation {
    /// The founding node made the operator key. Anyone with the shared secret has this key until
    /// `strongroom init` replaces it.
    pub operator_key_made: bool,
    /// The first token is unused: `strongroom init` prints it.
    pub first_token_waits: bool,
    /// The grant that admits expected members without an operator. Absent when it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<InstallationGrant>,
}

/// The grant that admits the expected members of a cluster that founded itself.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct InstallationGrant {
    /// Absent when the grant is valid until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// How many nodes the grant has admitted.
    pub uses: u32,
}
