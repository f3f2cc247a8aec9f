//! `/v1/namespaces`: tenants.

use std::collections::BTreeMap;

use model_types::words;
use serde::{Deserialize, Serialize};

use crate::{Patch, Time};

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

/// The most that a namespace may have or do. What is absent has no quota.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Quotas {
    /// That are not destroyed.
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
    /// Besides those that came with tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bindings: Option<u32>,
    /// Requests; a batch is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_per_second: Option<u32>,
    /// Revocations are not counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes_per_second: Option<u32>,
}

/// A merge patch (RFC 7396): an absent field keeps its value, `null` takes it away.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UpdateNamespace {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<BTreeMap<String, Option<String>>>))]
    pub labels: Patch<BTreeMap<String, Option<String>>>,
    /// To change them takes the right at the cluster.
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<QuotasPatch>))]
    pub quotas: Patch<QuotasPatch>,
}

/// An absent quota stays, `null` takes it away.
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
}

/// What a namespace has, as its quotas count it.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NamespaceCounts {
    pub keys: u32,
    pub tokens: u32,
    pub machines: u32,
    pub policies: u32,
    pub bindings: u32,
}

words! {
    /// Whether a namespace is in service.
    NamespaceState {
        Active = "active",
        /// Nothing is used or changed in it. Reading and revoking go on.
        Frozen = "frozen",
        ..Unknown
    }
}

/// A page of namespaces.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Namespaces {
    pub namespaces: Vec<Namespace>,
    /// Present when more follow: the `page_token` of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_page_token: Option<String>,
}
