//! Why a request is allowed or denied, and who may make it.

pub use model_types::NewKeyContext;
use model_types::{AccessSource, Algorithm, AuthMethod, Export, Purpose, TokenRole};
use serde::{Deserialize, Serialize};

use crate::{Time, Word, optional_object};

/// A hypothetical request whose authorization is evaluated without performing it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Explain {
    /// The principal to evaluate. Defaults to the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The principal's groups, each as `group:<issuer>/<name>`. Defaults to the groups last
    /// recorded for the principal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// The action to evaluate, as named in the Cedar policy schema.
    pub action: String,
    /// The name or id of the key, for an action on a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(
        default,
        deserialize_with = "optional_object",
        skip_serializing_if = "Option::is_none"
    )]
    pub context: Option<CallContext>,
}

/// The attributes of a request that policy conditions can read.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CallContext {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<AuthMethod>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mfa: Option<bool>,
    /// The IP address that the request comes from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The time of the request. Defaults to now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<bool>,
    /// The additional authenticated data, as plain text.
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<NewKeyContext>,
}

/// An authorization decision and its reasons.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Explanation {
    /// The authorization decision: `allow` or `deny`.
    pub decision: String,
    /// The matching `forbid` policies if there are any, otherwise the sources of access that
    /// permit the request.
    pub by: Vec<Reason>,
    pub forbids: Vec<Reason>,
    /// The id of the grant that permits the request, if no role or policy does.
    pub grants: Vec<String>,
    /// The request attributes that an access policy reads, but that you did not supply in
    /// `context`. Supplying them may change the decision.
    pub missing_context: Vec<String>,
    /// A reason for denial other than a policy, such as a frozen namespace, or a restriction of
    /// the access that is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A `forbid` policy or a source of access that matches the request.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reason {
    pub id: String,
    pub scope: String,
    /// The effect of the matching policy or role binding: `permit` or `forbid`.
    pub effect: String,
    /// The granted role, if the match is a role binding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The policy text, if the match is a policy that the caller may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Whether evaluating the policy failed. A `forbid` policy that fails to evaluate denies the
    /// request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erred: bool,
    /// What kind of thing `id` names. Absent for a `forbid`, and before release 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<AccessSource>))]
    pub source: Option<Word<AccessSource>>,
}

/// A request to list the principals and groups that may perform an action.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WhoCan {
    /// An action or an action group, or several with commas between them.
    pub action: String,
    /// The name or id of the key, for an action on a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// If set, policy conditions on these request attributes are evaluated.
    #[serde(
        default,
        deserialize_with = "optional_object",
        skip_serializing_if = "Option::is_none"
    )]
    pub context: Option<CallContext>,
    /// Also list the principals that authenticated as members of a permitted group in the last 90
    /// days.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen: bool,
}

/// The principals and groups that may perform an action.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Permitted {
    pub subjects: Vec<PermittedSubject>,
    /// Whether the list was truncated to 10,000 entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
}

/// A principal or group, with the source of its access.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PermittedSubject {
    /// A principal, a group, `*` for all principals, or `token:*`, `user:*` or `service:*` for all
    /// principals of one type.
    pub subject: String,
    /// How the subject gets access: `binding`, `policy`, `grant`, `profile`, `acme_binding`,
    /// `certified_key`, or the name of a group that the principal belongs to.
    pub via: String,
    /// The id or name of the source that gives the access.
    pub by: String,
    pub scope: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Whether access depends on a policy condition, or on a `forbid` policy that may match.
    pub conditional: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// What kind of thing `by` names. Absent before release 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<AccessSource>))]
    pub source: Option<Word<AccessSource>>,
    /// The actions that the subject may perform, if the question covers several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<String>,
}
