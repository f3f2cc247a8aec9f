//! Creates, moves, lists and deletes aliases.

use model::{Alias, DeleteAlias, Key, PutAlias, Records, view};
use model_types::limits::ALIAS_NAME_MAX;
use model_types::{KeyName, Namespace, Right, Scope};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, EntityKind, Error, Page, ReadKeys,
    ReadResponse, RequestContext,
};
use serde::{Deserialize, Serialize};

use super::change::{target, typed_response};
use crate::keys::{KeyService, load_key};

/// What must be true of an alias before it is stored.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub enum AliasCondition {
    Any,
    Absent,
    Present,
}

impl KeyService {
    /// Points an alias at a key. Moving it also needs the permission to update the key that loses it.
    pub async fn put_alias(
        &self,
        request: &mut RequestContext,
        (name, key): (&str, &KeyName),
        condition: AliasCondition,
    ) -> Result<ChangeResponse<values::Alias>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            if !model_types::is_alias_name(name) {
                let message = format!(
                    "an alias must be 1 to {ALIAS_NAME_MAX} letters, digits, `/`, `_` and `-`, and must not start with `aws/`"
                );
                return Err(Error::invalid_field("alias", message));
            }
            let namespace = &authz.request().namespace;
            let new = load_key(authz, key)?;
            let existing = view::alias(authz, namespace, name)?;
            if existing.is_none() {
                authz.check_further_name(&new, name)?;
            }
            let before = match (existing, condition) {
                (None, AliasCondition::Present) => return Err(alias_not_found(name)),
                (Some(before), AliasCondition::Any | AliasCondition::Present) => before,
                // The state machine rejects an alias that exists, unless this request is a retry.
                (None, AliasCondition::Any) | (_, AliasCondition::Absent) => {
                    return Ok((None, authz.now()));
                }
            };
            authz.require(
                Right::UpdateKey,
                &Scope::Key(namespace.clone(), before.key.clone()),
                authz.policy_context(),
            )?;
            check_same_kind(&load_key(authz, &before.key)?, &new)?;
            Ok((Some(before.key), before.created_at))
        };
        let (permit, seen) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let (previous, created_at) = seen.value;
        let is_new = previous.is_none();
        let change = PutAlias { target: target(request, key), name: name.into(), previous };
        let response = match self.requests.propose(request, permit, change).await? {
            Ok(response) => response,
            Err(reject) => return Err(request.handle_rejection(reject)),
        };
        Ok(ChangeResponse { revision: None, ..response }.map(
            |Key { name: key, id, updated_at, .. }| {
                let created_at = if is_new { updated_at } else { created_at };
                render(Alias { name: name.into(), key, key_id: id, created_at, updated_at })
            },
        ))
    }

    /// Deletes an alias. The permission is checked on the key that the alias refers to.
    pub async fn delete_alias(
        &self,
        request: &mut RequestContext,
        name: &str,
    ) -> Result<ChangeResponse<()>, Error> {
        self.local.barrier().await?;
        let alias = self.local.read(|view| view::alias(view, &request.namespace, name))?;
        // A retry finds no alias, and must still reach the state machine to get its first response.
        let key = alias.map_or_else(KeyName::placeholder, |it| it.key);
        request.attributes = (&key).into();
        let change = |target| DeleteAlias { target, name: name.into() }.into();
        let response: ChangeResponse<Key> =
            typed_response(self.commit_change(request, &key, &|_| Ok(()), &change).await?)?;
        Ok(ChangeResponse { revision: None, ..response }.map(drop))
    }

    pub async fn show_alias(
        &self,
        request: &mut RequestContext,
        name: &str,
    ) -> Result<ReadResponse<values::Alias>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            view::alias(authz, &authz.request().namespace, name)?
                .map(render)
                .ok_or_else(|| alias_not_found(name))
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    /// Lists the aliases of the namespace or of one key, by name. With `has_key_names`, a key's own name
    /// counts as an alias if it has the form of one.
    pub async fn list_aliases(
        &self,
        request: &mut RequestContext,
        key: Option<&KeyName>,
        has_key_names: bool,
        page: &Page,
    ) -> Result<ReadResponse<(Vec<values::Alias>, Option<String>)>, Error> {
        let after = page.after.as_deref();
        let limit = page.size + 1;
        let read = |authz: &AuthorizationContext<'_>| {
            let namespace = &authz.request().namespace;
            let mut found = Vec::new();
            let mut scanned_to = None;
            if let Some(key) = key {
                let key = load_key(authz, key)?;
                for name in view::alias_names(authz, key.id)? {
                    found.extend(view::alias(authz, namespace, &name)?);
                }
                found.extend(name_as_alias(key).filter(|_| has_key_names));
            } else {
                found = view::aliases(authz, namespace, after, limit)?;
                if has_key_names {
                    scanned_to = add_key_names(authz, namespace, (after, limit), &mut found)?;
                }
            }
            found.retain(|it| {
                Some(&it.name[..]) > after
                    && scanned_to.as_ref().is_none_or(|last| it.name <= *last)
            });
            found.sort_by(|one, other| one.name.cmp(&other.name));
            let next = if found.len() > page.size {
                Some(found[page.size - 1].name.clone())
            } else {
                scanned_to
            };
            Ok((found.into_iter().take(page.size).map(render).collect(), next))
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }
}

/// Adds the names of keys as aliases. Returns the last name that was read, if more keys may follow.
fn add_key_names(
    records: &dyn Records,
    namespace: &Namespace,
    (after, limit): (Option<&str>, usize),
    found: &mut Vec<Alias>,
) -> Result<Option<String>, Error> {
    // Most keys may be named by their ids, so one page can need many keys. The scan is bounded because
    // it delays the state machine.
    const SCAN_MAX: usize = 2_000;
    let keys = view::keys(records, namespace, after, SCAN_MAX)?;
    let last = keys.get(SCAN_MAX - 1).map(|it| it.name.to_string());
    found.extend(keys.into_iter().filter_map(name_as_alias).take(limit));
    Ok(last)
}

fn name_as_alias(key: Key) -> Option<Alias> {
    let is_alias = model_types::is_alias_name(&key.name)
        && *key.name != key.id.to_uuid()
        && key.state.destroyed_at().is_none()
        && key.is_in_aws();
    let Key { name, id, created_at, .. } = key;
    is_alias.then(|| Alias {
        name: name.to_string(),
        key: name,
        key_id: id,
        created_at,
        updated_at: created_at,
    })
}

/// Programs that use an alias must be able to use its new key in the same way.
fn check_same_kind(old: &Key, new: &Key) -> Result<(), Error> {
    let kind = |key: &Key| (key.purpose, key.algorithm.has_public_key());
    if kind(old) == kind(new) {
        return Ok(());
    }
    Err(Error::invalid_field(
        "key",
        "an alias can move only to a key with the same purpose, and not between symmetric and asymmetric keys",
    ))
}

fn alias_not_found(name: &str) -> Error {
    let name = if model_types::is_alias_name(name) { name } else { "with this name" };
    Error::not_found(EntityKind::Alias, format!("the alias {name}"))
}

fn render(Alias { name, key, key_id, created_at, updated_at }: Alias) -> values::Alias {
    values::Alias {
        name,
        key: key.to_string(),
        key_id: key_id.to_string(),
        created_at: values::Time(created_at.0),
        updated_at: values::Time(updated_at.0),
    }
}
