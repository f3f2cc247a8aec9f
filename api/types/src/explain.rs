//! `/v1/explain` and `/v1/who-can`: why something is permitted, and to whom.

use model_types::{Algorithm, AuthMethod, Export, Purpose, TokenRole};
use serde::{Deserialize, Serialize};

use crate::Time;

/// A call that is decided and not made.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Explain {
    /// The caller when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// `group:<issuer>/<name>`. When absent, those with which the principal was last seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// An action of the schema.
    pub action: String,
    /// The name of the key, for an action on a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<CallContext>,
}

/// What policies may know of a call.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CallContext {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<AuthMethod>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mfa: Option<bool>,
    /// An IP address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The present when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<bool>,
    /// As text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aad: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub export: Option<Export>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<TokenRole>>,
}

/// A decision and its reasons.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Explanation {
    /// `allow` or `deny`.
    pub decision: String,
    /// What decided: the forbids where there are any, else the bindings and policies that permit.
    pub by: Vec<Reason>,
    pub forbids: Vec<Reason>,
    /// Always empty: there are no grants yet.
    pub grants: Vec<String>,
    /// What a policy asks for that `context` left out. The decision may depend on it.
    pub missing_context: Vec<String>,
    /// What denies besides policies, such as a frozen namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A policy or a binding that matches.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reason {
    pub id: String,
    pub scope: String,
    /// `permit` or `forbid`.
    pub effect: String,
    /// Of a binding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Of a policy, for those who may read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Its evaluation failed. Such a forbid forbids.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erred: bool,
}

/// An action for which those are listed who may do it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WhoCan {
    pub action: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// With it, conditions on what it says are evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<CallContext>,
    /// Also list the principals that were seen in these groups within 90 days.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen: bool,
}

/// Those who may.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Permitted {
    pub subjects: Vec<PermittedSubject>,
    /// There are more than the 10,000 that are listed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
}

/// One way in which somebody may.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PermittedSubject {
    /// A principal, a group, `*` for everybody, or `token:*`, `user:*`, `service:*` for all of a kind.
    pub subject: String,
    /// `binding`, `policy`, or the group in which the principal was seen.
    pub via: String,
    /// The id of the binding or the policy.
    pub by: String,
    pub scope: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// It depends on a condition of this policy, or on a forbid that may match.
    pub conditional: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}
