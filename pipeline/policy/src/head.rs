//! Matches the head of a Cedar statement: its principal, action and resource constraints.
//!
//! This reimplements Cedar's matching so that it takes nanoseconds. The `reference` module
//! cross-checks the results against Cedar.

use cedar_policy_core::ast::{
    ActionConstraint, EntityReference, EntityUID, PrincipalOrResourceConstraint as Constraint,
};
use model_types::{KeyId, Level, Right};

use crate::caller::{Caller, Kind};
use crate::entities::{CLUSTER_ID, Type, parts};
use crate::groups::{is_effect_group, is_in};
use crate::resource::{LEVELS, Resource};
use crate::rights::Rights;

/// The principal constraint of a Cedar statement. The strings are Cedar entity ids.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Principals {
    Any,
    All(Kind),
    One(Kind, String),
    /// The members of a group, optionally restricted to one principal type.
    Group(Option<Kind>, String),
    Nobody,
}

impl Principals {
    pub(crate) fn new(head: &Constraint) -> Self {
        let named = |reference, kind: Option<Kind>, takes_members: bool| {
            let EntityReference::EUID(uid) = reference else { return Self::Nobody };
            match parts(&uid) {
                (Some(Type::Principal(own)), id) if kind.is_none_or(|kind| kind == own) => {
                    Self::One(own, id.into())
                }
                (Some(Type::Group), id) if takes_members => Self::Group(kind, id.into()),
                _ => Self::Nobody,
            }
        };
        let kind = |cedar| {
            if let Some(Type::Principal(kind)) = Type::of(cedar) { Some(kind) } else { None }
        };
        match head {
            Constraint::Any => Self::Any,
            Constraint::Eq(one) => named(one.clone(), None, false),
            Constraint::In(one) => named(one.clone(), None, true),
            Constraint::Is(cedar) => kind(cedar).map_or(Self::Nobody, Self::All),
            Constraint::IsIn(cedar, one) => {
                kind(cedar).map_or(Self::Nobody, |kind| named(one.clone(), Some(kind), true))
            }
        }
    }

    pub(crate) fn include(&self, caller: &Caller) -> bool {
        match self {
            Self::Any => true,
            Self::All(kind) => *kind == caller.kind(),
            Self::One(kind, id) => *kind == caller.kind() && id == caller.id(),
            Self::Group(kind, id) => {
                kind.is_none_or(|kind| kind == caller.kind()) && caller.is_in(id)
            }
            Self::Nobody => false,
        }
    }
}

/// Returns the actions that a Cedar action constraint matches.
pub(crate) fn rights(head: &ActionConstraint) -> Rights {
    let all = Right::ALL.iter().copied();
    match head {
        ActionConstraint::Any => all.collect(),
        ActionConstraint::Eq(uid) => all.filter(|one| action(uid) == Some(one.as_str())).collect(),
        ActionConstraint::In(uids) => {
            let ids: Vec<_> = uids.iter().filter_map(|uid| action(uid)).collect();
            all.filter(|right| ids.iter().any(|id| is_in(*right, id))).collect()
        }
    }
}

pub(crate) fn has_effect_group(head: &ActionConstraint) -> bool {
    matches!(head, ActionConstraint::In(uids) if uids.iter().filter_map(|uid| action(uid)).any(is_effect_group))
}

fn action(uid: &EntityUID) -> Option<&str> {
    let (ours, id) = parts(uid);
    (ours == Some(Type::Action)).then_some(id)
}

/// The resource constraint of a Cedar statement.
#[derive(Debug)]
pub(crate) struct Resources {
    levels: [bool; 3],
    within: Place,
}

#[derive(Debug)]
enum Place {
    Cluster,
    Namespace(String),
    Key(KeyId),
    AbsentKey,
    Nowhere,
}

impl Resources {
    pub(crate) fn new(head: &Constraint) -> Self {
        let (named, within) =
            head.get_euid().map_or((Level::Cluster, Place::Cluster), |uid| match parts(uid) {
                (Some(Type::Resource(level)), id) => (level, Place::new(level, id)),
                _ => (Level::Cluster, Place::Nowhere),
            });
        let levels = LEVELS.map(|level| match head {
            Constraint::Any | Constraint::In(_) => level >= named,
            Constraint::Eq(_) => level == named,
            Constraint::Is(cedar) | Constraint::IsIn(cedar, _) => {
                level >= named && Type::of(cedar) == Some(Type::Resource(level))
            }
        });
        Self { levels, within }
    }

    /// Whether the constraint can match a resource at this level (cluster, namespace or key).
    pub(crate) fn reach(&self, level: Level) -> bool {
        self.levels[level as usize] && !matches!(self.within, Place::Nowhere)
    }

    pub(crate) fn include(&self, resource: &Resource<'_>) -> bool {
        self.levels[resource.level() as usize]
            && match &self.within {
                Place::Cluster => true,
                Place::Namespace(name) => {
                    resource.namespace().is_some_and(|facts| facts.name.as_str() == name)
                }
                Place::Key(id) => resource.key().is_some_and(|key| key.id == *id),
                Place::AbsentKey => matches!(resource, Resource::AbsentKey(..)),
                Place::Nowhere => false,
            }
    }
}

impl Place {
    fn new(level: Level, id: &str) -> Self {
        match level {
            Level::Cluster if id == CLUSTER_ID => Self::Cluster,
            Level::Namespace => Self::Namespace(id.into()),
            Level::Key if id.is_empty() => Self::AbsentKey,
            Level::Key if is_id(id) => KeyId::parse(id).map_or(Self::Nowhere, Self::Key),
            Level::Cluster | Level::Key => Self::Nowhere,
        }
    }
}

/// Whether `text` is a key or token id in lowercase hex. Case matters because Cedar compares ids as
/// strings.
pub(crate) fn is_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}
