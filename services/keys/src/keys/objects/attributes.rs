//! Reads and changes a key's attributes, and finds keys by them.

use model::{
    Attribute, Key, KeyAttributes, LifecyclePatch, LifecycleStep, Phase, Records, Restrictions,
    RevokeObject, SetAttributes, Usage, view,
};
use model_types::limits::REASON_MAX;
use model_types::{KeyName, Right, Scope, State, Time};
use pipeline::{
    AuthorizationContext, ChangeResponse, Error, Page, ReadKeys, ReadResponse, RequestContext,
};
use serde::{Deserialize, Serialize};

use super::fetch::may_fetch;
use crate::keys::management::change::{check_reason, typed_response};
use crate::keys::management::read::invalid_page_token;
use crate::keys::{KeyService, check, load_key};

/// The room for a revocation reason's code and encoding, besides its message.
const REASON_OVERHEAD: usize = 64;

/// The permissions with which a KMIP client can use a key that it cannot fetch in plaintext.
const KMIP_USES: [Right; 10] = [
    Right::Encrypt,
    Right::Decrypt,
    Right::Sign,
    Right::Verify,
    Right::Mac,
    Right::VerifyMac,
    Right::Wrap,
    Right::Unwrap,
    Right::Derive,
    Right::ExportKey,
];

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
    /// Whether the caller may fetch the key in plaintext now. This is set only for KMIP clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_fetch: bool,
}

/// A key's new attributes, which replace all of its current ones.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AttributeUpdate {
    pub attributes: Vec<Attribute>,
    pub restrictions: Option<Restrictions>,
    pub life: LifecyclePatch,
}

/// The values of the KMIP Name attributes.
pub(crate) fn names(attributes: &[Attribute]) -> impl Iterator<Item = &str> {
    let names = attributes.iter().filter(|attribute| attribute.is_name());
    names.filter_map(|attribute| attribute.value.text())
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
        let stored = view::key_attributes(records, key.id)?;
        let usage = view::key_usage(records, key.id)?;
        Ok(Self { key, stored, usage, activation, deactivation, may_fetch: false })
    }

    fn load_for_caller(authz: &AuthorizationContext<'_>, key: Key) -> Result<Self, Error> {
        let may_fetch = authz.caller().has_registered_certificate && may_fetch(authz, &key)?;
        Ok(Self { may_fetch, ..Self::load(authz, key)? })
    }

    /// Whether a search should list the key. Databases fetch every key that a general search lists,
    /// and fail if they cannot. So a key that the caller may use, but neither owns nor may fetch, is
    /// listed only if the search names an attribute.
    fn is_listed(
        &self,
        authz: &AuthorizationContext<'_>,
        is_asked_for: bool,
    ) -> Result<bool, Error> {
        if self.may_fetch || self.key.kmip_owner() == Some(&authz.caller().principal) {
            return Ok(true);
        }
        let scope = Scope::Key(self.key.namespace.clone(), self.key.name.clone());
        Ok(is_asked_for && !authz.allowed_rights(&scope, KMIP_USES)?.is_empty())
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
        let read = |authz: &AuthorizationContext<'_>| {
            KeyObject::load_for_caller(authz, load_key(authz, name)?)
        };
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
            let key = load_key(authz, name)?;
            let before = view::key_attributes(authz, key.id)?.attributes;
            for added in names(attributes).filter(|name| !names(&before).any(|old| old == *name)) {
                authz.check_further_name(&key, added)?;
            }
            if !authz.caller().has_registered_certificate {
                return Ok(());
            }
            // Removing a name or setting a date can take an object away from its owner as surely as
            // a revocation, so a KMIP client needs the same permission for it.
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
            let namespace = &authz.request().namespace;
            let after = page.after.as_deref();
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
            let mut objects = Vec::new();
            for key in keys {
                let object =
                    KeyObject::load_for_caller(authz, view::key_as_of(authz, key, authz.now())?)?;
                if attributes.iter().all(|it| object.has(it))
                    && object.is_listed(authz, !attributes.is_empty())?
                {
                    objects.push(object);
                }
            }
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
    let scope = Scope::Key(authz.request().namespace.clone(), name.clone());
    authz.require(Right::DeactivateKey, &scope, authz.policy_context())
}
