//! The resource that a request targets, with the attributes that policies can read.

use std::collections::BTreeMap;

use model_types::{
    Algorithm, KeyId, KeyName, Label, Namespace, Protection, Purpose, Revision, ScopeLevel, Time,
};

/// The target of an authorization decision.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    Cluster,
    Namespace(NamespaceFacts<'a>),
    Key(NamespaceFacts<'a>, KeyFacts<'a>),
    /// A key that does not exist. Cedar sees its name, with an empty id, empty attributes and no
    /// tags.
    AbsentKey(NamespaceFacts<'a>, &'a KeyName),
}

/// The namespace attributes that Cedar policies can read. Cached decisions are keyed by the
/// revision of the namespace's access rules, so that revision must change whenever these attributes
/// do.
#[derive(Clone, Copy, Debug)]
pub struct NamespaceFacts<'a> {
    pub name: &'a Namespace,
    pub is_frozen: bool,
    pub labels: &'a BTreeMap<Label, Label>,
}

/// The key attributes that policies can read.
#[derive(Clone, Copy, Debug)]
pub struct KeyFacts<'a> {
    pub id: KeyId,
    pub name: &'a KeyName,
    /// The name that the key had until another key took it. A `forbid` also applies by this name.
    pub former_name: Option<&'a KeyName>,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub is_exportable: bool,
    pub protection: Protection,
    pub created_at: Time,
    pub labels: &'a BTreeMap<Label, Label>,
    pub is_policy_only: bool,
    /// A revision that must change whenever the key's labels change, because the decision cache
    /// uses it in place of the labels. 0 is a valid value.
    pub revision: Revision,
}

/// The cluster, namespace and key levels, in the order in which `AccessQuery::rules` lists their
/// policies.
pub(crate) const LEVELS: [ScopeLevel; 3] =
    [ScopeLevel::Cluster, ScopeLevel::Namespace, ScopeLevel::Key];

impl<'a> Resource<'a> {
    pub(crate) fn level(&self) -> ScopeLevel {
        match self {
            Self::Cluster => ScopeLevel::Cluster,
            Self::Namespace(_) => ScopeLevel::Namespace,
            Self::Key(..) | Self::AbsentKey(..) => ScopeLevel::Key,
        }
    }

    pub(crate) fn namespace(&self) -> Option<&NamespaceFacts<'a>> {
        match self {
            Self::Cluster => None,
            Self::Namespace(facts) | Self::Key(facts, _) | Self::AbsentKey(facts, _) => Some(facts),
        }
    }

    pub(crate) fn key(&self) -> Option<&KeyFacts<'a>> {
        match self {
            Self::Key(_, key) => Some(key),
            Self::Cluster | Self::Namespace(_) | Self::AbsentKey(..) => None,
        }
    }
}
