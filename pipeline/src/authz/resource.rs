//! A resource together with the access rules that apply to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Key, NamespaceRecord, NamespaceState, Quotas, StateReadError, view};
use model_types::{Label, Right, Roles, Scope};
use policy::{
    AccessQuery, Context, KeyFacts, KeyPolicy, NamespaceFacts, Ownership, Resource, Rules,
};

use crate::authn::caller::Caller;
use crate::authz::tracking_view::TrackingView;
use crate::cache::AuthorizationCache;

static NO_LABELS: BTreeMap<Label, Label> = BTreeMap::new();

/// The target of a request (the cluster, a namespace or a key), with its access rules. It can
/// describe a namespace or key that does not exist, because permissions are checked before
/// existence so as not to reveal to unauthorized callers what exists.
#[derive(Clone, Debug)]
pub struct ProtectedResource {
    pub scope: Scope,
    pub key: Option<Arc<Key>>,
    /// The policies and group bindings of the cluster, the namespace and the key, in that order.
    pub rules: [Option<Arc<Rules>>; 3],
    namespace: Option<Arc<NamespaceRecord>>,
}

impl ProtectedResource {
    pub(crate) fn load(
        cache: &AuthorizationCache,
        view: &TrackingView<'_>,
        scope: Scope,
    ) -> Result<Self, StateReadError> {
        let rules = |scope: &Scope, revision| cache.rules(&view.untracked(), scope, revision, None);
        let access = view::access(view)?;
        let namespace =
            scope.namespace().map(|it| view::namespace(view, it)).transpose()?.flatten();
        let namespace_rules =
            |it: &NamespaceRecord| rules(&Scope::Namespace(it.name.clone()), it.rules);
        let key = match &scope {
            Scope::Key(namespace, name) => view.key(namespace, name)?.map(Arc::new),
            Scope::Cluster | Scope::Namespace(_) => None,
        };
        let rules = [
            access.map(|it| rules(&Scope::Cluster, it.revision)).transpose()?,
            namespace.as_ref().map(namespace_rules).transpose()?,
            key_rules(cache, view, &scope, key.as_deref())?,
        ];
        Ok(Self { scope, key, rules, namespace: namespace.map(Arc::new) })
    }

    /// Builds the `ProtectedResource` for another key in the same namespace as `self`. That key
    /// must have been read from the same snapshot of the state as `self`.
    pub(crate) fn for_key(
        &self,
        cache: &AuthorizationCache,
        view: &TrackingView<'_>,
        key: &Arc<Key>,
    ) -> Result<Self, StateReadError> {
        let mut resource = self.clone();
        resource.scope = Scope::Key(key.namespace.clone(), key.name.clone());
        resource.rules[2] = key_rules(cache, view, &resource.scope, Some(key))?;
        Ok(Self { key: Some(Arc::clone(key)), ..resource })
    }

    /// Describes a key that a request is about to create in the namespace of `self`.
    pub(crate) fn for_new_key(&self, key: &Key) -> Self {
        let mut resource = self.clone();
        resource.scope = Scope::Key(key.namespace.clone(), key.name.clone());
        resource.rules[2] = None;
        Self { key: Some(Arc::new(key.clone())), ..resource }
    }

    pub fn namespace_exists(&self) -> bool {
        self.namespace.is_some() || self.scope.namespace().is_none()
    }

    pub fn is_frozen(&self) -> bool {
        self.namespace.as_ref().is_some_and(|it| it.state == NamespaceState::Frozen)
    }

    pub(crate) fn quotas(&self) -> Quotas {
        self.namespace.as_ref().map_or_default(|it| it.quotas)
    }

    /// All policies that apply to the resource: the cluster's first, then the namespace's, then the
    /// key's.
    pub fn policies(&self) -> impl Iterator<Item = &Arc<policy::Policy>> {
        self.rules.iter().flatten().flat_map(|rules| rules.stored_policies())
    }

    /// The key's AWS policy. Its translation is among [`Self::policies`], but is not evaluated.
    pub fn key_policy(&self) -> Option<&Arc<KeyPolicy>> {
        self.rules[2].as_ref()?.key_policy()
    }

    /// Whether no policy applies to the resource, so that roles alone decide access.
    pub(crate) fn is_role_based(&self) -> bool {
        self.policies().next().is_none()
            && self.key.as_ref().is_none_or(|it| it.lifecycle.rules.is_empty())
    }

    /// Whether the resource is a key marked `policy_only`. For most actions on such a key, roles
    /// are not enough: a policy attached to the key must permit the request.
    pub fn is_policy_only(&self) -> bool {
        self.key.as_ref().is_some_and(|key| key.lifecycle.rules.is_policy_only)
    }

    /// Whether `verdict` denies `right` even to a caller who needs no role for it, such as a profile's
    /// requester.
    pub fn prohibits(&self, right: Right, verdict: &policy::Verdict) -> bool {
        let needs_permit = (self.is_policy_only() || verdict.is_outside_key_policy())
            && !right.is_exempt_from_policy_only();
        verdict.is_mismatch
            || verdict.forbids().next().is_some()
            || (needs_permit && !verdict.is_allowed)
    }

    /// Whether a caller may request certificates under a profile of this CA. A child token needs its
    /// parent's access. It needs no entry of its own if it is a full copy of the parent, such as
    /// Terraform makes for each run.
    pub fn is_requester(&self, caller: &Caller, profile: &model::CertificateProfile) -> bool {
        let is_copy = |child: &Caller, parent: &Caller| {
            let own = self.roles_of(child);
            let is_here = own.iter().next().is_some()
                || child.details().map(|details| &details.namespace) == self.scope.namespace();
            // A token that is confined to a namespace cannot have the role `operator`.
            let has = |role| role == model_types::TokenRole::Operator || own.contains(role);
            is_here && self.roles_of(parent).iter().all(has)
        };
        caller.with_ancestors().all(|caller| {
            caller.is_listed_in(profile)
                || caller.parent.as_ref().is_some_and(|parent| is_copy(caller, parent))
        })
    }

    /// The caller's roles on this resource, whether bound directly or through a group.
    pub fn roles_of(&self, caller: &Caller) -> Roles {
        let group_roles = self.rules.iter().flatten().map(|rules| rules.roles_of(&caller.subject));
        let all = caller.direct_roles(self.scope.namespace()).into_iter().chain(group_roles);
        all.fold(Roles::default(), |all, more| all | more)
    }

    /// The resource and its attributes as Cedar policies see them.
    pub fn policy_resource(&self) -> Resource<'_> {
        let Some(name) = self.scope.namespace() else { return Resource::Cluster };
        let labels = self.namespace.as_ref().map_or(&NO_LABELS, |it| &it.labels);
        let namespace = NamespaceFacts { name, is_frozen: self.is_frozen(), labels };
        match (&self.scope, self.key.as_deref()) {
            (Scope::Key(..), Some(key)) => Resource::Key(namespace, key_facts(key)),
            (Scope::Key(_, name), None) => Resource::AbsentKey(namespace, name),
            (Scope::Cluster | Scope::Namespace(_), _) => Resource::Namespace(namespace),
        }
    }

    /// Whether the caller owns the key, if they have a registered certificate.
    pub fn ownership(&self, caller: &Caller) -> Ownership {
        match self.key.as_deref().filter(|_| caller.has_registered_certificate) {
            None => Ownership::Irrelevant,
            Some(key) if key.kmip_owner() == Some(&caller.principal) => Ownership::Owner,
            // The caller created this key through the AWS API. That gives no right to export it.
            Some(key)
                if key.lifecycle.owner.as_ref() == Some(&caller.principal)
                    && *key.name == *key.id.to_uuid() =>
            {
                Ownership::Irrelevant
            }
            Some(_) => Ownership::Other,
        }
    }

    /// Builds the input for the policy engine to decide whether `caller` has `right` on this
    /// resource.
    pub fn policy_query<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
        context: Context<'a>,
    ) -> AccessQuery<'a> {
        AccessQuery {
            caller: &caller.subject,
            direct_roles: caller.direct_roles(self.scope.namespace()),
            is_recovery: caller.details().is_some_and(|it| it.is_recovery),
            ownership: self.ownership(caller),
            right,
            resource: self.policy_resource(),
            rules: self.rules.each_ref().map(Option::as_deref),
            context,
        }
    }
}

fn key_rules(
    cache: &AuthorizationCache,
    view: &TrackingView<'_>,
    scope: &Scope,
    key: Option<&Key>,
) -> Result<Option<Arc<Rules>>, StateReadError> {
    let rules = key.map(|key| key.lifecycle.rules).filter(|rules| !rules.is_empty());
    rules.map(|rules| cache.rules(&view.untracked(), scope, rules.revision, key)).transpose()
}

/// The attributes of a key that policies can read.
pub fn key_facts(key: &Key) -> KeyFacts<'_> {
    KeyFacts {
        id: key.id,
        name: &key.name,
        former_name: key.former_name(),
        algorithm: key.algorithm,
        purpose: key.purpose,
        is_exportable: key.traits.is_exportable(),
        protection: key.traits.protection,
        created_at: key.created_at,
        labels: &key.labels,
        is_policy_only: key.lifecycle.rules.is_policy_only,
        revision: key.lifecycle.rules.revision,
    }
}
