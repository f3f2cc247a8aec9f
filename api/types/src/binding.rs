//! `/v1/bindings` and `/v1/cluster/bindings`: who holds which role.

use model_types::TokenRole;
use serde::{Deserialize, Serialize};

use crate::{Time, Word};

/// A role to give.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateBinding {
    /// `token:<id>`, `user:<issuer>/<subject>`, `service:<issuer>/<subject>`, `machine:<id or name>` or
    /// `group:<issuer>/<name>`.
    pub subject: String,
    /// `operator` is bound at the cluster only.
    pub role: TokenRole,
}

/// A role that a principal or a group holds in a scope.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Binding {
    pub id: String,
    pub subject: String,
    #[cfg_attr(feature = "openapi", schema(value_type = TokenRole))]
    pub role: Word<TokenRole>,
    /// `cluster` or `namespace:<name>`.
    pub scope: String,
    /// The upgrade made it, for a token of an operator who could give every role until then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
    pub created_at: Time,
    pub revision: u64,
}

/// A page of bindings.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Bindings {
    pub bindings: Vec<Binding>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
