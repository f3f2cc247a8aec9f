//! Sets a key's tags, and creates keys that are named by their ids, as AWS clients expect.

use std::collections::{BTreeMap, BTreeSet};

use model::{CreateTaggedKey, PolicyDocument, SetTags};
use model_types::limits::{KEY_TAGS_MAX, TAG_NAME_MAX, TAG_VALUE_MAX};
use model_types::text::is_plain_line;
use model_types::{Algorithm, KeyId, KeyName, Origin, Purpose};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};

use super::change::typed_response;
use crate::keys::{KeyDetails, KeyService, NewKey, check};

/// A key to create whose name is its id, written as a UUID.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UnnamedKey {
    pub algorithm: Algorithm,
    pub purpose: Purpose,
    pub origin: Origin,
    pub description: String,
    pub tags: BTreeMap<String, String>,
}

impl KeyService {
    pub async fn set_tags(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        set: &BTreeMap<String, String>,
        remove: &BTreeSet<String>,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        check_tags("set", set.iter().map(|(name, value)| (name, &value[..])))?;
        check_tags("remove", remove.iter().map(|name| (name, "")))?;
        let change = |target| SetTags { target, set: set.clone(), remove: remove.clone() }.into();
        self.changed_key(typed_response(
            self.commit_change(request, name, &|_| Ok(()), &change).await?,
        )?)
    }

    /// Returns a random id, and the name of the key that has it.
    pub fn new_key_id(&self) -> Result<(KeyId, KeyName), Error> {
        let id = self.local.environment().random_key_id()?;
        Ok((id, KeyName::new(id.to_uuid()).map_err(|error| Error::Internal(error.to_string()))?))
    }

    /// Creates a key with its tags, and with the policy that `policy` returns after checking the caller.
    pub async fn create_unnamed_key(
        &self,
        request: &mut RequestContext,
        ((id, name), unnamed): ((KeyId, KeyName), &UnnamedKey),
        policy: impl Fn(&AuthorizationContext<'_>) -> Result<Option<PolicyDocument>, Error> + Sync,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let mut new = NewKey {
            description: unnamed.description.clone(),
            ..NewKey::plain(name, unnamed.algorithm, unnamed.purpose)
        };
        new.traits.origin = unnamed.origin;
        check::description(&new.description)?;
        check_tags("tags", unnamed.tags.iter().map(|(name, value)| (name, &value[..])))?;
        new.check_kind()?;
        request.describe_new_key(&new.name, &new.labels);
        let read = |authz: &AuthorizationContext<'_>| {
            new.check_settings(authz)?;
            Ok((policy(authz)?, active_epoch(authz)?))
        };
        let (permit, (policy, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let has_material = !request.dry_run && !new.traits.is_imported();
        let key = self.build_key(&request.namespace, id, &new, &epoch, has_material).await?;
        match self
            .requests
            .propose(request, permit, CreateTaggedKey { key, tags: unnamed.tags.clone(), policy })
            .await?
        {
            Ok(response) => self.changed_key(response),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }
}

fn check_tags<'a>(
    field: &str,
    mut tags: impl ExactSizeIterator<Item = (&'a String, &'a str)>,
) -> Result<(), Error> {
    if tags.len() > KEY_TAGS_MAX {
        return Err(check::over_limit(
            field,
            KEY_TAGS_MAX,
            format!("`{field}` must have at most {KEY_TAGS_MAX} tags"),
        ));
    }
    let fits = |text: &str, max| text.chars().count() <= max && is_plain_line(text);
    if tags.all(|(name, value)| {
        !name.is_empty() && fits(name, TAG_NAME_MAX) && fits(value, TAG_VALUE_MAX)
    }) {
        return Ok(());
    }
    Err(Error::invalid_field(
        field,
        format!(
            "a tag in `{field}` must have a name of 1 to {TAG_NAME_MAX} and a value of at most {TAG_VALUE_MAX} characters of visible text"
        ),
    ))
}
