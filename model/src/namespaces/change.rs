//! Commands that change namespaces.

use std::collections::BTreeMap;

use model_types::{Label, Namespace, Revision};
use serde::{Deserialize, Serialize};

use super::state::{NamespaceRecord, Quotas};
use crate::machine::changes;
use crate::machine::details::{Details, non_empty_list, text};

changes! {
    /// A change to a namespace.
    NamespaceChange(change) {
        CreateNamespace -> NamespaceRecord, since 4, reserve false, text true, sensitive [];
        UpdateNamespace -> NamespaceRecord, since 4, reserve false, text true, sensitive [];
        FreezeNamespace -> NamespaceRecord, since 4, reserve change.is_frozen, text false,
            sensitive [];
        DeleteNamespace -> (), since 4, reserve false, text false, sensitive [];
        CountKeys -> (), since 4, reserve false, text false, sensitive [];
    }
}

impl NamespaceChange {
    pub(crate) fn name(&self) -> Option<&Namespace> {
        match self {
            Self::CreateNamespace(it) => Some(&it.name),
            Self::UpdateNamespace(it) => Some(&it.name),
            Self::FreezeNamespace(it) => Some(&it.name),
            Self::DeleteNamespace(it) => Some(&it.name),
            Self::CountKeys(_) => None,
        }
    }

    pub(crate) fn details(&self) -> Details {
        let mut details = vec![("name", self.name().and_then(text))];
        let (labels, quotas) = match self {
            Self::CreateNamespace(it) => (&it.labels, it.quotas),
            Self::UpdateNamespace(it) => (&it.labels, it.quotas),
            Self::FreezeNamespace(_) | Self::DeleteNamespace(_) | Self::CountKeys(_) => {
                return details;
            }
        };
        let labels =
            labels.iter().map(|(name, value)| format!("{}={}", name.as_str(), value.as_str()));
        details.push(("labels", non_empty_list(labels)));
        let quotas = [
            ("quotas.keys", quotas.keys),
            ("quotas.versions_per_key", quotas.versions_per_key),
            ("quotas.tokens", quotas.tokens),
            ("quotas.machines", quotas.machines),
            ("quotas.policies", quotas.policies),
            ("quotas.bindings", quotas.bindings),
            ("quotas.uses_per_second", quotas.uses_per_second),
            ("quotas.changes_per_second", quotas.changes_per_second),
        ];
        details.extend(quotas.map(|(name, quota)| (name, quota.and_then(text))));
        details
    }
}

/// Creates a namespace with its labels and quotas.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateNamespace {
    pub name: Namespace,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
}

/// Replaces a namespace's labels and quotas.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct UpdateNamespace {
    pub name: Namespace,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
    pub expected: Option<Revision>,
}

/// Freezes or unfreezes a namespace.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct FreezeNamespace {
    pub name: Namespace,
    pub is_frozen: bool,
    pub expected: Option<Revision>,
}

/// Deletes an empty namespace together with its role bindings and policies.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteNamespace {
    pub name: Namespace,
    pub expected: Option<Revision>,
}

/// After the upgrade that introduces quotas, adds the next batch of existing keys to the key count
/// of the `default` namespace. Counting them all in one Raft entry would stall every replica of a
/// large cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CountKeys;
