//! Converts callers, actions and resources to Cedar entities.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, LazyLock};

use cedar_policy_core::ast::{Eid, Entity, EntityType, EntityUID, Value};
use cedar_policy_core::entities::{Entities, NoEntitiesSchema, TCComputation};
use cedar_policy_core::extensions::Extensions;
use model_types::{KeyName, Label, Right, ScopeLevel, Time};

use crate::caller::{Caller, PrincipalKind};
use crate::context::datetime;
use crate::groups::groups_of;
use crate::resource::{KeyFacts, NamespaceFacts, Resource};
use crate::rights::Rights;

pub(crate) const CLUSTER_ID: &str = "cluster";

/// The entity types of the schema.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum EntityKind {
    Principal(PrincipalKind),
    Group,
    Action,
    Resource(ScopeLevel),
}

static TYPES: LazyLock<[(EntityKind, EntityType); 8]> = LazyLock::new(|| {
    [
        (EntityKind::Principal(PrincipalKind::User), "User"),
        (EntityKind::Principal(PrincipalKind::Service), "Service"),
        (EntityKind::Principal(PrincipalKind::Token), "Token"),
        (EntityKind::Group, "Group"),
        (EntityKind::Action, "Action"),
        (EntityKind::Resource(ScopeLevel::Cluster), "Cluster"),
        (EntityKind::Resource(ScopeLevel::Namespace), "Namespace"),
        (EntityKind::Resource(ScopeLevel::Key), "Key"),
    ]
    .map(|(ours, name)| (ours, name.parse().expect("the type name is a valid identifier")))
});

/// The Cedar action entities, in the order of `Right::ALL`. Each has its action groups as parents,
/// so that a `forbid` on a group applies to it.
static ACTIONS: LazyLock<Vec<Arc<Entity>>> = LazyLock::new(|| {
    let action = |right: &Right| {
        let groups = groups_of(*right).map(|group| EntityKind::Action.uid(group));
        entity(EntityKind::Action.uid(right.as_str()), [], groups, &BTreeMap::new())
    };
    Right::ALL.iter().map(action).collect()
});

impl EntityKind {
    pub(crate) fn from_cedar(cedar: &EntityType) -> Option<Self> {
        TYPES.iter().find(|item| item.1 == *cedar).map(|item| item.0)
    }

    pub(crate) fn uid(self, id: &str) -> EntityUID {
        let (_, cedar) =
            TYPES.iter().find(|item| item.0 == self).expect("the table has every type");
        EntityUID::from_components(cedar.clone(), Eid::new(id), None)
    }
}

/// Splits a Cedar entity UID into its type (`None` if not in the schema) and its id.
pub(crate) fn parts(uid: &EntityUID) -> (Option<EntityKind>, &str) {
    (EntityKind::from_cedar(uid.entity_type()), uid.eid().as_ref())
}

/// The Cedar entities that policy conditions can read for one request.
#[derive(Debug)]
pub(crate) struct RequestEntities {
    pub(crate) principal: Arc<EntityUID>,
    pub(crate) action: Arc<EntityUID>,
    pub(crate) resource: Arc<EntityUID>,
    pub(crate) entities: Entities,
    /// The estimated memory use, for cache accounting.
    pub(crate) bytes: usize,
}

impl RequestEntities {
    /// Builds the entities for a request. `named` lists further actions that policy conditions
    /// refer to.
    pub(crate) fn new(
        caller: &Caller,
        right: Right,
        resource: &Resource<'_>,
        mut named: Rights,
    ) -> Self {
        let mut entity_list = vec![principal(caller)];
        entity_list.extend(resource.namespace().map(namespace));
        let target = match resource {
            Resource::Cluster => cluster(),
            Resource::Namespace(facts) => namespace_uid(facts),
            Resource::Key(facts, key_facts) => {
                entity_list.push(key(facts, key_facts.name, Some(key_facts)));
                entity_list[2].uid().clone()
            }
            Resource::AbsentKey(facts, name) => {
                entity_list.push(key(facts, name, None));
                entity_list[2].uid().clone()
            }
        };
        let principal = Arc::new(entity_list[0].uid().clone());
        named.insert(right);
        entity_list.extend(named.iter().map(|right| Arc::clone(&ACTIONS[right as usize])));
        let bytes = estimate_bytes(caller, resource, entity_list.len());
        let entities = Entities::new()
            .add_entities(
                entity_list,
                None::<&NoEntitiesSchema>,
                TCComputation::AssumeAlreadyComputed,
                Extensions::all_available(),
            )
            .expect("the entity UIDs are distinct");
        let action = Arc::new(ACTIONS[right as usize].uid().clone());
        Self { principal, action, resource: Arc::new(target), entities, bytes }
    }
}

fn estimate_bytes(caller: &Caller, resource: &Resource<'_>, entities: usize) -> usize {
    let labels = |labels: &BTreeMap<Label, Label>| -> usize {
        let texts = labels.iter().map(|(name, value)| name.as_str().len() + value.as_str().len());
        texts.map(|bytes| 300 + bytes).sum::<usize>() + if labels.is_empty() { 0 } else { 1_500 }
    };
    let groups: usize = caller.groups().iter().map(|group| 300 + group.len()).sum();
    let namespace = resource.namespace().map_or(0, |facts| labels(facts.labels));
    let key = resource.key().map_or(0, |facts| labels(facts.labels));
    8_000 + 300 * entities + 3 * caller.id().len() + groups + namespace + key
}

fn principal(caller: &Caller) -> Arc<Entity> {
    let uid = EntityKind::Principal(caller.kind()).uid(caller.id());
    let groups = caller.groups().iter().map(|group| EntityKind::Group.uid(group));
    let attributes = match caller.kind() {
        PrincipalKind::Token => vec![("name", caller.name().into())],
        PrincipalKind::User | PrincipalKind::Service => {
            let (issuer, subject) = caller.id().split_once('/').unwrap_or((caller.id(), ""));
            vec![("issuer", issuer.into()), ("subject", subject.into())]
        }
    };
    entity(uid, attributes, groups, &BTreeMap::new())
}

pub(crate) fn cluster() -> EntityUID {
    EntityKind::Resource(ScopeLevel::Cluster).uid(CLUSTER_ID)
}

pub(crate) fn namespace_uid(facts: &NamespaceFacts<'_>) -> EntityUID {
    EntityKind::Resource(ScopeLevel::Namespace).uid(facts.name)
}

fn namespace(facts: &NamespaceFacts<'_>) -> Arc<Entity> {
    let attributes = [("name", facts.name.as_str().into()), ("frozen", facts.is_frozen.into())];
    entity(namespace_uid(facts), attributes, [cluster()], facts.labels)
}

fn key(namespace: &NamespaceFacts<'_>, name: &KeyName, key: Option<&KeyFacts<'_>>) -> Arc<Entity> {
    let id = key.map_or_default(|key| hex::encode(key.id.0));
    let attributes = [
        ("name", name.as_str().into()),
        ("algorithm", key.map_or("", |key| key.algorithm.as_str()).into()),
        ("purpose", key.map_or("", |key| key.purpose.as_str()).into()),
        ("exportable", key.is_some_and(|key| key.is_exportable).into()),
        ("protection", key.map_or("", |key| key.protection.as_str()).into()),
        ("created_at", datetime(key.map_or(Time(0), |key| key.created_at))),
    ];
    let ancestors = [namespace_uid(namespace), cluster()];
    let none = BTreeMap::new();
    let labels = key.map_or(&none, |key| key.labels);
    entity(EntityKind::Resource(ScopeLevel::Key).uid(&id), attributes, ancestors, labels)
}

fn entity(
    uid: EntityUID,
    attributes: impl IntoIterator<Item = (&'static str, Value)>,
    ancestors: impl IntoIterator<Item = EntityUID>,
    labels: &BTreeMap<Label, Label>,
) -> Arc<Entity> {
    Arc::new(Entity::new_with_attr_partial_value(
        uid,
        attributes.into_iter().map(|(name, value)| (name.into(), value.into())),
        HashSet::new(),
        ancestors.into_iter().collect(),
        labels.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())),
    ))
}
