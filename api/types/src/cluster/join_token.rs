//! `/v1/cluster/join-tokens`: the tokens with which nodes join.

use serde::{Deserialize, Serialize};

use crate::{Bytes64, MemberRole, Span, Time, Word};

/// A join token to create, and which nodes may use it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateJoinToken {
    /// The only node name that may use the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A pattern for the node names that may use the token; `*` matches any characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_pattern: Option<String>,
    /// The only zone that may use the token. Defaults to any zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The Raft role of nodes that join with the token. Defaults to `voter`. A standby has the
    /// role `learner`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<MemberRole>,
    /// How many nodes may join with the token. Defaults to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    /// How long the token is valid, at most `168h`.
    pub ttl: Span,
    /// Setting this to `true` is rejected. To let nodes join without individual approval, first
    /// create the join token, then submit an operator-signed advance approval (a grant) for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_approve: Option<bool>,
}

/// A new join token. This is the only response that contains the token itself.
#[derive(Clone, Deserialize, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JoinToken {
    pub id: String,
    pub token: String,
}

impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinToken").field("id", &self.id).finish_non_exhaustive()
    }
}

/// The join tokens that are valid.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JoinTokens {
    pub join_tokens: Vec<JoinTokenStatus>,
}

/// A join token without its secret.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JoinTokenStatus {
    pub id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_pattern: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[cfg_attr(feature = "openapi", schema(value_type = MemberRole))]
    pub role: Word<MemberRole>,
    pub uses_left: u32,
    pub expires_at: Time,
    /// Whether operators approved this join token in advance, so that nodes that use it need no
    /// individual approval.
    pub auto_approve: bool,
}

/// An operator-signed grant that lets nodes with a join token join without individual approval.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GrantJoins {
    /// The bytes that the operators signed. They describe which nodes may join, and contain the
    /// public key that verifies each node's automatic approval.
    pub statement: Bytes64,
    /// Ed25519 signatures from the required number of operators, concatenated, 64 bytes each.
    pub signatures: Bytes64,
}
