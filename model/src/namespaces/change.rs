//! What can happen to namespaces.

use std::collections::BTreeMap;

use model_types::{Label, Namespace, Revision};
use serde::{Deserialize, Serialize};

use super::state::{NamespaceRecord, Quotas};
use crate::access::ACCESS_FORMAT;
use crate::machine::changes;
use crate::machine::details::{Details, listed, text};

changes! {
    /// What can happen to namespaces.
    NamespaceChange {
        CreateNamespace -> NamespaceRecord,
        UpdateNamespace -> NamespaceRecord,
        FreezeNamespace -> NamespaceRecord,
        DeleteNamespace -> (),
        CountKeys -> (),
    }
}

impl NamespaceChange {
    /// The oldest format of the state in which it may be applied.
    #[expect(clippy::unused_self, reason = "every noun is asked the same")]
    pub(crate) fn format(&self) -> u16 {
        ACCESS_FORMAT
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    pub(crate) fn may_use_reserve(&self) -> bool {
        matches!(self, Self::FreezeNamespace(it) if it.is_frozen)
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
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
        details.push(("labels", listed(labels)));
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

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CreateNamespace {
    pub name: Namespace,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
}

/// Labels and quotas as they are to be.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct UpdateNamespace {
    pub name: Namespace,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
    pub expected: Option<Revision>,
}

/// Or thaws it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct FreezeNamespace {
    pub name: Namespace,
    pub is_frozen: bool,
    pub expected: Option<Revision>,
}

/// With its bindings and policies.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteNamespace {
    pub name: Namespace,
    pub expected: Option<Revision>,
}

/// Counts the next keys of `default`: all of a large cluster in one entry would hold up every replica.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct CountKeys;
