//! Requests and responses for namespaces and their quotas.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use values::{NamespaceState, Patch, Time};

/// A request to create a namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateNamespace {
    pub name: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Quotas>,
}

/// The resource and rate limits of a namespace. `None` means that there is no quota.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Quotas {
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bindings: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_per_second: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes_per_second: Option<u32>,
}

/// A request to change the labels or quotas of a namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateNamespace {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub labels: Patch<BTreeMap<String, Option<String>>>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub quotas: Patch<QuotasPatch>,
}

/// Keeps, removes or sets each quota of a namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct QuotasPatch {
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub keys: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub versions_per_key: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub tokens: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub machines: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub policies: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub bindings: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub uses_per_second: Patch<u32>,
    #[serde(default, skip_serializing_if = "Patch::is_keep")]
    pub changes_per_second: Patch<u32>,
}

/// A namespace with its quotas and current usage.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Namespace {
    pub name: String,
    pub state: NamespaceState,
    pub labels: BTreeMap<String, String>,
    pub quotas: Quotas,
    pub counts: NamespaceCounts,
    pub created_at: Time,
    pub revision: u64,
}

/// The number of resources that count against each quota of a namespace.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamespaceCounts {
    pub keys: u32,
    pub tokens: u32,
    pub machines: u32,
    pub policies: u32,
    pub bindings: u32,
}
