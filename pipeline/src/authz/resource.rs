//! A resource together with the access rules that apply to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Broken, Key, NamespaceRecord, NamespaceState, Quotas, view};
use model_types::{Label, Namespace, Revision, Right, Roles, Scope};
use policy::{Context, KeyFacts, NamespaceFacts, Question, Resource, Rules};

use crate::authn::caller::Caller;
use crate::authz::tracking_view::Noting;
use crate::cache::Derived;

static NO_LABELS: BTreeMap<Label, Label> = BTreeMap::new();

/// The cluster, a namespace or a key, with its access rules. The namespace or key may be missing:
/// authorization runs first, so that an unauthorized caller cannot tell.
#[derive(Clone, Debug)]
pub struct Site {
    pub scope: Scope,
    pub key: Option<Arc<Key>>,
    /// The policies and group bindings of the cluster, the namespace and the key, in that order.
    pub rules: [Option<Arc<Rules>>; 3],
    namespace: Option<Arc<NamespaceRecord>>,
    /// Whether access control is enabled. Until then, only the namespace `default` exists and there
    /// are no rules.
    is_begun: bool,
}

impl Site {
    pub(crate) fn of(derived: &Derived, view: &Noting<'_>, scope: Scope) -> Result<Self, Broken> {
        let rules = |scope: &Scope, revision| derived.rules(&view.covered(), scope, revision);
        let access = view::access(view)?;
        let namespace =
            scope.namespace().map(|it| view::namespace(view, it)).transpose()?.flatten();
        let of_namespace =
            |it: &NamespaceRecord| rules(&Scope::Namespace(it.name.clone()), it.rules);
        let key = match &scope {
            Scope::Key(namespace, name) => view.key(namespace, name)?.map(Arc::new),
            Scope::Cluster | Scope::Namespace(_) => None,
        };
        let rules = [
            access.map(|it| rules(&Scope::Cluster, it.revision)).transpose()?,
            namespace.as_ref().map(of_namespace).transpose()?,
            own_rules(derived, view, &scope, key.as_deref())?,
        ];
        Ok(Self {
            scope,
            key,
            rules,
            namespace: namespace.map(Arc::new),
            is_begun: access.is_some(),
        })
    }

    /// Builds the resource for another key in the same namespace. The key must come from the same
    /// state view.
    pub(crate) fn at(
        &self,
        derived: &Derived,
        view: &Noting<'_>,
        key: &Arc<Key>,
    ) -> Result<Self, Broken> {
        let mut site = self.clone();
        site.scope = Scope::Key(key.namespace.clone(), key.name.clone());
        site.rules[2] = own_rules(derived, view, &site.scope, Some(key))?;
        Ok(Self { key: Some(Arc::clone(key)), ..site })
    }

    pub fn namespace_exists(&self) -> bool {
        let is_first = |name: &Namespace| !self.is_begun && *name == Namespace::DEFAULT;
        self.namespace.is_some() || self.scope.namespace().is_none_or(is_first)
    }

    pub fn is_frozen(&self) -> bool {
        self.namespace.as_ref().is_some_and(|it| it.state == NamespaceState::Frozen)
    }

    pub(crate) fn quotas(&self) -> Quotas {
        self.namespace.as_ref().map(|it| it.quotas).unwrap_or_default()
    }

    /// All policies that apply to the resource: the cluster's first, then the namespace's, then the
    /// key's.
    pub fn policies(&self) -> impl Iterator<Item = &Arc<policy::Policy>> {
        self.rules.iter().flatten().flat_map(|rules| rules.policies())
    }

    /// Whether no policy applies to the resource, so that roles alone decide access.
    pub(crate) fn is_plain(&self) -> bool {
        self.policies().next().is_none()
            && self.key.as_ref().is_none_or(|it| it.life.rules.are_none())
    }

    pub fn is_policy_only(&self) -> bool {
        self.key.as_ref().is_some_and(|key| key.life.rules.is_policy_only)
    }

    /// The caller's roles on this resource, whether bound directly or through a group.
    pub fn roles_of(&self, caller: &Caller) -> Roles {
        let of_groups = self.rules.iter().flatten().map(|rules| rules.roles_of(&caller.subject));
        let all = caller.held(self.scope.namespace()).into_iter().chain(of_groups);
        all.fold(Roles::default(), |all, more| all | more)
    }

    pub fn resource(&self) -> Resource<'_> {
        let Some(name) = self.scope.namespace() else { return Resource::Cluster };
        let labels = self.namespace.as_ref().map_or(&NO_LABELS, |it| &it.labels);
        let namespace = NamespaceFacts { name, is_frozen: self.is_frozen(), labels };
        match (&self.scope, self.key.as_deref()) {
            (Scope::Key(..), Some(key)) => Resource::Key(namespace, facts(key)),
            (Scope::Key(_, name), None) => Resource::AbsentKey(namespace, name),
            (Scope::Cluster | Scope::Namespace(_), _) => Resource::Namespace(namespace),
        }
    }

    /// Builds the input for the policy engine to decide whether `caller` has `right` on this
    /// resource.
    pub fn question<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
        context: Context<'a>,
    ) -> Question<'a> {
        Question {
            caller: &caller.subject,
            held: caller.held(self.scope.namespace()),
            is_recovery: caller.details().is_some_and(|it| it.is_recovery),
            right,
            resource: self.resource(),
            rules: self.rules.each_ref().map(Option::as_deref),
            context,
        }
    }
}

fn own_rules(
    derived: &Derived,
    view: &Noting<'_>,
    scope: &Scope,
    key: Option<&Key>,
) -> Result<Option<Arc<Rules>>, Broken> {
    let revision = |key: &Key| -> Option<Revision> {
        Some(key.life.rules.revision).filter(|_| key.life.rules.has_policies)
    };
    key.and_then(revision).map(|it| derived.rules(&view.covered(), scope, it)).transpose()
}

fn facts(key: &Key) -> KeyFacts<'_> {
    KeyFacts {
        id: key.id,
        name: &key.name,
        algorithm: key.algorithm,
        purpose: key.purpose,
        is_exportable: key.traits.is_exportable(),
        protection: key.traits.protection,
        created_at: key.created_at,
        labels: &key.labels,
        is_policy_only: key.life.rules.is_policy_only,
        revision: key.life.rules.revision,
    }
}
