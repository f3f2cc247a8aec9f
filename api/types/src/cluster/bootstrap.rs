//! The status of auto-bootstrap, in which nodes form a cluster without an operator.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The status of a cluster that its nodes bootstrapped automatically.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Installation {
    /// Whether the cluster still uses the temporary operator signing key that it derived from the
    /// nodes' shared bootstrap secret. Anyone with that secret can sign as an operator until
    /// `strongroom init` replaces the key.
    pub operator_key_made: bool,
    /// Whether the cluster's initial token is still unused. `strongroom init` prints the token.
    pub first_token_waits: bool,
    /// The advance approval that lets the expected nodes join without an operator approving each
    /// one. Absent once it is no longer valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<InstallationGrant>,
}

/// An advance approval (grant) that lets the expected nodes join an automatically bootstrapped
/// cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct InstallationGrant {
    /// When the advance approval for joining nodes expires. Absent if it is valid until revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// How many nodes have joined the cluster under this advance approval.
    pub uses: u32,
}
