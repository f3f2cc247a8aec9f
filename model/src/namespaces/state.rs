//! The records of a namespace.

use std::collections::BTreeMap;

use model_types::{KeyName, Label, Namespace, Revision, Time};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamespaceRecord {
    /// Moves with `revision`, with its policies, and with the bindings of groups.
    pub rules: Revision,
    pub name: Namespace,
    pub state: NamespaceState,
    pub labels: BTreeMap<Label, Label>,
    pub quotas: Quotas,
    pub created_at: Time,
    pub revision: Revision,
}

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum NamespaceState {
    Active,
    Frozen,
    /// Its name stays taken, so that nothing that names it means another.
    Deleted,
}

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

/// What a namespace has, or the cluster itself. No decision rests on it.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Counts {
    pub keys: u32,
    pub tokens: u32,
    pub machines: u32,
    /// With those of its keys.
    pub policies: u32,
    pub bindings: u32,
    pub group_bindings: u32,
    pub namespaces: u32,
    pub sessions: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Countable {
    Keys,
    Tokens,
    Machines,
    Policies,
    Bindings,
    GroupBindings,
    Namespaces,
    Sessions,
}

/// While the keys that `default` had at its beginning are counted: the last one that was.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct KeyCount(pub(crate) Option<KeyName>);
