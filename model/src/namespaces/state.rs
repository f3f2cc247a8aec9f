//! The records of a namespace.

use std::collections::BTreeMap;

use model_types::{KeyName, Label, Namespace, Revision, Time};
use serde::{Deserialize, Serialize};

/// The stored status, labels and quotas of a namespace.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamespaceRecord {
    /// The revision of the namespace's access rules. It changes with the namespace itself, its
    /// policies and its group bindings.
    pub rules: Revision,
    pub name: Namespace,
    pub state: NamespaceState,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
    pub created_at: Time,
    pub revision: Revision,
}

/// Whether a namespace is active, frozen or deleted.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum NamespaceState {
    Active,
    Frozen,
    /// The namespace is deleted. Its name stays reserved, so that old references cannot match a new
    /// namespace.
    Deleted,
}

/// A namespace's resource and rate limits. `None` means no quota.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Quotas {
    pub keys: Option<u32>,
    pub versions_per_key: Option<u32>,
    pub tokens: Option<u32>,
    pub machines: Option<u32>,
    pub policies: Option<u32>,
    pub bindings: Option<u32>,
    pub uses_per_second: Option<u32>,
    pub changes_per_second: Option<u32>,
}

/// How many keys, tokens and other resources a namespace or the cluster has, for enforcing quotas.
/// Authorization does not read these counts.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct ResourceCounts {
    pub keys: u32,
    pub tokens: u32,
    pub machines: u32,
    /// The number of policies, including those attached to the namespace's keys.
    pub policies: u32,
    pub bindings: u32,
    pub group_bindings: u32,
    pub namespaces: u32,
    pub sessions: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum QuotaResource {
    Keys,
    Tokens,
    Machines,
    Policies,
    Bindings,
    GroupBindings,
    Namespaces,
    Sessions,
}

/// The last key counted so far by the one-time scan that counts the existing keys of the `default`
/// namespace after the upgrade that introduces quotas.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct KeyCountCursor(pub(crate) Option<KeyName>);
