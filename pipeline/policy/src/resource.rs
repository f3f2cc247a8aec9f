//! What a right is asked of, with the facts that policies can read.

use std::collections::BTreeMap;

use model_types::{
    Algorithm, KeyId, KeyName, Label, Level, Namespace, Protection, Purpose, Revision, Time,
};

#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    Cluster,
    Namespace(NamespaceFacts<'a>),
    Key(NamespaceFacts<'a>, KeyFacts<'a>),
    /// For Cedar a key with this name, an empty id, empty texts and no tags.
    AbsentKey(NamespaceFacts<'a>, &'a KeyName),
}

/// They must change only with the revision of the namespace's rules.
#[derive(Clone, Copy, Debug)]
pub struct NamespaceFacts<'a> {
    pub name: &'a Namespace,
    pub is_frozen: bool,
    pub labels: &'a BTreeMap<Label, Label>,
}

#[derive(Clone, Copy, Debug)]
pub struct KeyFacts<'a> {
    pub id: KeyId,
    pub name: &'a KeyName,
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub is_exportable: bool,
    pub protection: Protection,
    pub created_at: Time,
    pub labels: &'a BTreeMap<Label, Label>,
    pub is_policy_only: bool,
    /// Must move when the labels do. May be 0.
    pub revision: Revision,
}

/// From the widest: the order of the rules in a question.
pub(crate) const LEVELS: [Level; 3] = [Level::Cluster, Level::Namespace, Level::Key];

impl<'a> Resource<'a> {
    pub(crate) fn level(&self) -> Level {
        match self {
            Self::Cluster => Level::Cluster,
            Self::Namespace(_) => Level::Namespace,
            Self::Key(..) | Self::AbsentKey(..) => Level::Key,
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
