//! Commands that change namespaces.

use std::collections::BTreeMap;

use model_types::{Label, Namespace, Revision};
use serde::{Deserialize, Serialize};

use super::state::{NamespaceRecord, Quotas};
use crate::access::ACCESS_FORMAT;
use crate::machine::changes;
use crate::machine::details::{Details, non_empty_list, text};

changes! {
    /// A change to a namespace.
    NamespaceChange {
        CreateNamespace -> NamespaceRecord,
        UpdateNamespace -> NamespaceRecord,
        FreezeNamespace -> NamespaceRecord,
        DeleteNamespace -> (),
        CountKeys -> (),
    }
}

impl NamespaceChange {
    /// Returns the version of the replicated state's format that introduced this change. The
    /// cluster must be upgraded to at least that version before the change is accepted.
    #[expect(clippy::unused_self, reason = "all change enums have the same methods")]
    pub(crate) fn format(&self) -> u16 {
        ACCESS_FORMAT
    }

    /// Whether this change is allowed on a nearly full disk: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        matches!(self, Self::FreezeNamespace(it) if it.is_frozen)
    }

    /// Whether this change stores text supplied by a client. If so, the state machine checks that
    /// the records it writes stay within the size limit.
    pub(crate) fn stores_caller_text(&self) -> bool {
        matches!(self, Self::CreateNamespace(_) | Self::UpdateNamespace(_))
    }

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
