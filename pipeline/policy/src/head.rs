//! Matches the head of a Cedar statement: its principal, action and resource constraints.
//!
//! This reimplements Cedar's matching so that it takes nanoseconds. The `reference` module
//! cross-checks the results against Cedar.

use cedar_policy_core::ast::{
    ActionConstraint, EntityReference, EntityUID, PrincipalOrResourceConstraint as Constraint,
};
use model_types::{KeyId, Right, ScopeLevel};

use crate::caller::{Caller, PrincipalKind};
use crate::entities::{CLUSTER_ID, EntityKind, parts};
use crate::groups::{effect_group, is_in};
use crate::resource::{LEVELS, Resource};
use crate::rights::Rights;

/// The principal constraint of a Cedar statement. The strings are Cedar entity ids.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum PrincipalMatcher {
    Any,
    All(PrincipalKind),
    One(PrincipalKind, String),
    /// The members of a group, optionally restricted to one principal type.
    Group(Option<PrincipalKind>, String),
    Unsatisfiable,
}

impl PrincipalMatcher {
    pub(crate) fn new(head: &Constraint) -> Self {
        let named = |reference, kind: Option<PrincipalKind>, takes_members: bool| {
            let EntityReference::EUID(uid) = reference else { return Self::Unsatisfiable };
            match parts(&uid) {
                (Some(EntityKind::Principal(own)), id) if kind.is_none_or(|kind| kind == own) => {
                    Self::One(own, id.into())
                }
                (Some(EntityKind::Group), id) if takes_members => Self::Group(kind, id.into()),
                _ => Self::Unsatisfiable,
            }
        };
        let kind = |cedar| {
            if let Some(EntityKind::Principal(kind)) = EntityKind::from_cedar(cedar) {
                Some(kind)
            } else {
                None
            }
        };
        match head {
            Constraint::Any => Self::Any,
            Constraint::Eq(item) => named(item.clone(), None, false),
            Constraint::In(item) => named(item.clone(), None, true),
            Constraint::Is(cedar) => kind(cedar).map_or(Self::Unsatisfiable, Self::All),
            Constraint::IsIn(cedar, item) => kind(cedar)
                .map_or(Self::Unsatisfiable, |kind| named(item.clone(), Some(kind), true)),
        }
    }

    /// Like [`Self::matches`], but also true for a group if the caller's membership is unknown.
    pub(crate) fn may_match(&self, caller: &Caller) -> bool {
        let Self::Group(kind, id) = self else { return self.matches(caller) };
        kind.is_none_or(|kind| kind == caller.kind()) && caller.may_be_in(id)
    }

    pub(crate) fn matches(&self, caller: &Caller) -> bool {
        match self {
            Self::Any => true,
            Self::All(kind) => *kind == caller.kind(),
            Self::One(kind, id) => *kind == caller.kind() && id == caller.id(),
            Self::Group(kind, id) => {
                kind.is_none_or(|kind| kind == caller.kind()) && caller.is_in(id)
            }
            Self::Unsatisfiable => false,
        }
    }
}

/// Returns the actions that a Cedar action constraint matches.
pub(crate) fn rights(head: &ActionConstraint) -> Rights {
    let all = Right::ALL.iter().copied();
    match head {
        ActionConstraint::Any => all.collect(),
        ActionConstraint::Eq(uid) => {
            all.filter(|item| action(uid) == Some(item.as_str())).collect()
        }
        ActionConstraint::In(uids) => {
            let ids: Vec<_> = uids.iter().filter_map(|uid| action(uid)).collect();
            all.filter(|right| ids.iter().any(|id| is_in(*right, id))).collect()
        }
    }
}

/// Returns the groups of effects that a Cedar action constraint names.
pub(crate) fn effect_groups(head: &ActionConstraint) -> Vec<&'static str> {
    let ActionConstraint::In(uids) = head else { return Vec::new() };
    uids.iter().filter_map(|uid| effect_group(action(uid)?)).collect()
}

fn action(uid: &EntityUID) -> Option<&str> {
    let (kind, id) = parts(uid);
    (kind == Some(EntityKind::Action)).then_some(id)
}

/// The resource constraint of a Cedar statement.
#[derive(Debug)]
pub(crate) struct ResourceMatcher {
    levels: [bool; 3],
    within: ResourceScope,
}

#[derive(Debug)]
enum ResourceScope {
    Cluster,
    Namespace(String),
    Key(KeyId),
    AbsentKey,
    Unsatisfiable,
}

impl ResourceMatcher {
    pub(crate) fn new(head: &Constraint) -> Self {
        let (named, within) = head.get_euid().map_or(
            (ScopeLevel::Cluster, ResourceScope::Cluster),
            |uid| match parts(uid) {
                (Some(EntityKind::Resource(level)), id) => (level, ResourceScope::new(level, id)),
                _ => (ScopeLevel::Cluster, ResourceScope::Unsatisfiable),
            },
        );
        let levels = LEVELS.map(|level| match head {
            Constraint::Any | Constraint::In(_) => level >= named,
            Constraint::Eq(_) => level == named,
            Constraint::Is(cedar) | Constraint::IsIn(cedar, _) => {
                level >= named && EntityKind::from_cedar(cedar) == Some(EntityKind::Resource(level))
            }
        });
        Self { levels, within }
    }

    /// Whether the constraint can match a resource at this level (cluster, namespace or key).
    pub(crate) fn can_match(&self, level: ScopeLevel) -> bool {
        self.levels[level as usize] && !matches!(self.within, ResourceScope::Unsatisfiable)
    }

    pub(crate) fn names_key(&self) -> bool {
        self.can_match(ScopeLevel::Key) && matches!(self.within, ResourceScope::Key(_))
    }

    pub(crate) fn matches(&self, resource: &Resource<'_>) -> bool {
        self.levels[resource.level() as usize]
            && match &self.within {
                ResourceScope::Cluster => true,
                ResourceScope::Namespace(name) => {
                    resource.namespace().is_some_and(|facts| facts.name.as_str() == name)
                }
                ResourceScope::Key(id) => resource.key().is_some_and(|key| key.id == *id),
                ResourceScope::AbsentKey => matches!(resource, Resource::AbsentKey(..)),
                ResourceScope::Unsatisfiable => false,
            }
    }
}

impl ResourceScope {
    fn new(level: ScopeLevel, id: &str) -> Self {
        match level {
            ScopeLevel::Cluster if id == CLUSTER_ID => Self::Cluster,
            ScopeLevel::Namespace => Self::Namespace(id.into()),
            ScopeLevel::Key if id.is_empty() => Self::AbsentKey,
            ScopeLevel::Key if is_id(id) => KeyId::parse(id).map_or(Self::Unsatisfiable, Self::Key),
            ScopeLevel::Cluster | ScopeLevel::Key => Self::Unsatisfiable,
        }
    }
}

/// Whether `text` is a key or token id in lowercase hex. Case matters because Cedar compares ids as
/// strings.
pub(crate) fn is_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}
