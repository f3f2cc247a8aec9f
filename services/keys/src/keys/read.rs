//! Keys and versions as they are, without their bytes.

use model::{Key, KeyVersion, Records, Transition, Usage, view};
use model_types::{KeyId, KeyName, Time, Version};
use pipeline::{Changed, Error, Invocation, Page, ReadKeys, Seen, Sight};
use serde::{Deserialize, Serialize};

use super::{Keys, named};

/// A key, and what other records say of it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SeenKey {
    pub key: Key,
    pub usage: Usage,
    pub transitions: Vec<Transition>,
    /// Of the primary version.
    pub material_expires_at: Option<Time>,
    /// Of a destroyed key that is shown. Another service knows it.
    pub remains: Option<model::Remains>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SeenVersion {
    pub version: KeyVersion,
    pub usage: Usage,
    /// Since when somebody with a lost slot and the log can open it.
    pub exposed_at: Option<Time>,
}

impl SeenKey {
    pub(super) fn of(records: &impl Records, key: Key) -> Result<Self, Error> {
        let mut transitions = view::transitions(records, &key)?;
        // The key may be that of a remembered answer.
        transitions.retain(|transition| transition.revision <= key.revision);
        let primary = key.traits.is_imported().then(|| view::version(records, key.id, key.primary));
        let material_expires_at =
            primary.transpose()?.flatten().and_then(|it| it.material_expires_at());
        let usage = view::key_usage(records, key.id)?;
        Ok(Self { key, usage, transitions, material_expires_at, remains: None })
    }
}

impl Keys {
    pub async fn key(
        &self,
        invocation: &Invocation,
        name: &KeyName,
    ) -> Result<Seen<SeenKey>, Error> {
        let look = |sight: &Sight<'_>| SeenKey::of(sight, named(sight, name)?);
        self.lane.look::<ReadKeys, _>(invocation, look).await
    }

    pub async fn versions(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        page: &Page,
    ) -> Result<Seen<(Vec<SeenVersion>, Option<String>)>, Error> {
        let after = version_after(page)?;
        let look = |sight: &Sight<'_>| {
            let key = named(sight, name)?;
            let mut versions = view::versions(sight, key.id, after, page.size + 1)?;
            let more = versions.len() > page.size;
            versions.truncate(page.size);
            let next = versions.last().filter(|_| more).map(|last| last.version.to_string());
            let exposures = view::exposures(sight)?;
            let seen = versions.into_iter().map(|version| {
                let exposed_at = view::exposed_at(sight, &exposures, key.id, &version)?;
                let usage = view::usage(sight, key.id, version.version)?;
                Ok(SeenVersion { version: version.without_bytes(), usage, exposed_at })
            });
            Ok((seen.collect::<Result<_, Error>>()?, next))
        };
        self.lane.look::<ReadKeys, _>(invocation, look).await
    }

    pub(super) fn changed_key(&self, done: Changed<Key>) -> Result<Changed<SeenKey>, Error> {
        done.try_map(|key| self.lane.replica().read(|view| SeenKey::of(view, key)))
    }

    pub(super) fn changed_version(
        &self,
        done: Changed<(KeyId, KeyVersion)>,
    ) -> Result<Changed<SeenVersion>, Error> {
        done.try_map(|(key, version)| {
            let usage = self.lane.replica().read(|view| view::usage(view, key, version.version))?;
            Ok(SeenVersion { version, usage, exposed_at: None })
        })
    }
}

pub(super) fn version_after(page: &Page) -> Result<Option<Version>, Error> {
    page.after
        .as_deref()
        .map(|text| text.parse().map(Version).map_err(|_| foreign_token()))
        .transpose()
}

pub(super) fn foreign_token() -> Error {
    Error::Invalid("`page_token` is not one that this list gave".into())
}
