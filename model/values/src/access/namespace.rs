//! Namespaces, which isolate tenants from each other.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{NamespaceState, Patch, Time};

/// A namespace to create.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreateNamespace {
    pub name: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Quotas>,
}

/// The resource and rate limits of a namespace. An absent field means that there is no quota.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Quotas {
    /// The maximum number of keys, not counting destroyed keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions_per_key: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policies: Option<u32>,
    /// The maximum number of role bindings, not counting those created together with a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bindings: Option<u32>,
    /// The maximum rate of cryptographic requests. A batch counts as one request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_per_second: Option<u32>,
    /// The maximum rate of write requests in the namespace. Requests that revoke access do not
    /// count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes_per_second: Option<u32>,
}

/// A merge patch (RFC 7396) for a namespace. An absent field keeps its value, and `null` removes
/// it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UpdateNamespace {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<BTreeMap<String, Option<String>>>))]
    pub labels: Patch<BTreeMap<String, Option<String>>>,
    /// The quotas to change. Changing quotas requires permission at cluster scope.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<QuotasPatch>))]
    pub quotas: Patch<QuotasPatch>,
}

/// A merge patch for quotas. An absent quota is unchanged, and `null` removes a quota.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct QuotasPatch {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub keys: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub versions_per_key: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub tokens: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub machines: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub policies: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub bindings: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub uses_per_second: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u32>))]
    pub changes_per_second: Patch<u32>,
}

/// A tenant with keys, tokens, machines, bindings and policies of its own.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Namespace {
    pub name: String,
    pub state: NamespaceState,
    pub labels: BTreeMap<String, String>,
    pub quotas: Quotas,
    pub counts: NamespaceCounts,
    pub created_at: Time,
    pub revision: u64,
    /// The account that stands for this namespace in the ARNs of the AWS KMS API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aws_account_id: Option<String>,
}

/// The number of resources that count against each quota of a namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NamespaceCounts {
    pub keys: u32,
    pub tokens: u32,
    pub machines: u32,
    pub policies: u32,
    pub bindings: u32,
}
