//! Reads and changes a key's attributes, and finds keys by them.

use model::{
    Attribute, Key, KeyAttributes, LifecyclePatch, LifecycleStep, Phase, Records, Restrictions,
    RevokeObject, SetAttributes, Usage, view,
};
use model_types::limits::REASON_MAX;
use model_types::{KeyName, Right, State, Time};
use pipeline::{
    AuthorizationContext, ChangeResponse, Error, Page, ReadKeys, ReadResponse, RequestContext,
};
use serde::{Deserialize, Serialize};

use crate::keys::management::change::{check_reason, typed_response};
use crate::keys::management::read::invalid_page_token;
use crate::keys::{KeyService, check, load_key};

/// The room for a revocation reason's code and encoding, besides its message.
const REASON_OVERHEAD: usize = 64;

/// A key with its attributes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KeyObject {
    pub key: Key,
    pub stored: KeyAttributes,
    pub usage: Usage,
    /// When the key was or will be activated.
    pub activation: Option<Time>,
    /// When the key was or will be deactivated.
    pub deactivation: Option<Time>,
}

/// A key's new attributes, which replace all of its current ones.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AttributeUpdate {
    pub attributes: Vec<Attribute>,
    pub restrictions: Option<Restrictions>,
    pub life: LifecyclePatch,
}

impl KeyObject {
    pub(crate) fn load(records: &dyn Records, key: Key) -> Result<Self, Error> {
        let history = view::transitions(records, &key)?;
        let first = |state| {
            history.iter().find(|it| it.version.is_none() && it.state == state).map(|it| it.at)
        };
        // A date takes effect slightly before its transition is stored, and an explicit step can
        // come before the date.
        let earliest = |date: Option<Time>, state| date.into_iter().chain(first(state)).min();
        let life = &key.lifecycle;
        let activation = match life.phase {
            Phase::PreActive => life.activate_at,
            _ if key.traits.is_kmip_object => earliest(life.activate_at, State::Enabled),
            Phase::Active | Phase::Deactivated | Phase::Compromised(_) => {
                earliest(life.activate_at, State::Enabled).or(Some(key.created_at))
            }
        };
        let deactivation = earliest(life.deactivate_at, State::Deactivated);
        let (stored, usage) =
            (view::key_attributes(records, key.id)?, view::key_usage(records, key.id)?);
        Ok(Self { key, stored, usage, activation, deactivation })
    }

    /// Whether the key has `attribute`. The name of a key that is not a KMIP object counts as one.
    fn has(&self, attribute: &Attribute) -> bool {
        self.stored.attributes.contains(attribute) || is_own_name(&self.key, attribute)
    }
}

fn is_own_name(key: &Key, attribute: &Attribute) -> bool {
    !key.traits.is_kmip_object && attribute.is_name() && attribute.value.text() == Some(&key.name)
}

impl KeyService {
    pub async fn show_attributes(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ReadResponse<KeyObject>, Error> {
        let read =
            |authz: &AuthorizationContext<'_>| KeyObject::load(authz, load_key(authz, name)?);
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    pub async fn set_attributes(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        update: &AttributeUpdate,
    ) -> Result<ChangeResponse<KeyObject>, Error> {
        let AttributeUpdate { attributes, restrictions, life } = update;
        Attribute::check_all(attributes)
            .map_err(|it| Error::invalid_field("attributes", it.to_string()))?;
        let read = |authz: &AuthorizationContext<'_>| {
            if !authz.caller().has_registered_certificate {
                return Ok(());
            }
            // Removing a name or setting a date can take an object away from its owner as surely as
            // a revocation, so a KMIP client needs the same permission for it.
            let before = view::key_attributes(authz, load_key(authz, name)?.id)?.attributes;
            let only_adds = restrictions.is_none()
                && life.is_empty()
                && before.iter().all(|it| attributes.contains(it));
            if only_adds { Ok(()) } else { require_revocation(authz, name) }
        };
        let change = |target| {
            SetAttributes {
                target,
                attributes: attributes.clone(),
                restrictions: *restrictions,
                life: *life,
            }
            .into()
        };
        let changed = typed_response(self.commit_change(request, name, &read, &change).await?)?;
        changed.try_map(|key| self.local.read(|view| KeyObject::load(view, key)))
    }

    /// Deactivates a key or marks it as compromised, and stores `reason` as an attribute.
    pub async fn revoke_object(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        step: &LifecycleStep,
        reason: &Attribute,
    ) -> Result<ChangeResponse<()>, Error> {
        if let LifecycleStep::Compromise { reason, .. } = step {
            check_reason(reason)?;
        }
        check::length("reason", trust::encode(reason).len(), REASON_MAX + REASON_OVERHEAD)?;
        let change =
            |target| RevokeObject { target, step: step.clone(), reason: reason.clone() }.into();
        Ok(self.commit_change(request, name, &|_| Ok(()), &change).await?.map(drop))
    }

    /// Returns a page of the keys that have all of `attributes`. Only the first attribute is looked
    /// up in the index, so it should be the rarest. A page can be short although more follow.
    ///
    /// The keys are ordered newest first or, without attributes, by name. A key that has only its own
    /// name in common with the first attribute leads the first page.
    pub async fn find_objects(
        &self,
        request: &mut RequestContext,
        attributes: &[Attribute],
        page: &Page,
    ) -> Result<ReadResponse<(Vec<KeyObject>, Option<String>)>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let (namespace, after) = (&authz.request().namespace, page.after.as_deref());
            let mut keys = match attributes.first() {
                None => view::keys(authz, namespace, after, page.size)?,
                Some(first) => {
                    let load =
                        |name| view::key(authz, namespace, name)?.ok_or_else(invalid_page_token);
                    view::keys_with(
                        authz,
                        (namespace, first),
                        after.map(load).transpose()?.as_ref(),
                        page.size,
                    )?
                }
            };
            let next =
                keys.last().filter(|_| keys.len() == page.size).map(|key| key.name.to_string());
            if let Some((first, name)) =
                attributes.first().and_then(|it| Some((it, it.value.text()?)))
                && let Some(key) = view::key(authz, namespace, name)?
                && is_own_name(&key, first)
            {
                keys.retain(|other| other.id != key.id);
                keys.splice(..0, after.is_none().then_some(key));
            }
            let objects =
                keys.into_iter().map(|key| KeyObject::load(authz, key.as_of(authz.now())));
            let mut objects = objects.collect::<Result<Vec<_>, _>>()?;
            objects.retain(|object| attributes.iter().all(|it| object.has(it)));
            Ok((objects, next))
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }
}

/// Fails unless the caller may revoke the key.
pub(super) fn require_revocation(
    authz: &AuthorizationContext<'_>,
    name: &KeyName,
) -> Result<(), Error> {
    let scope = model_types::Scope::Key(authz.request().namespace.clone(), name.clone());
    authz.require(Right::DeactivateKey, &scope, authz.policy_context())
}
