//! Copies the versions of a Vault transit key, with their numbers.
//!
//! A request carries consecutive versions, and may be repeated: a version that the key already has
//! is compared by its fingerprint, and only the missing ones are added.

use crypto::key::Key as Material;
use model::{
    CreateKey, Edit, ImportMetadata, Key, KeyPatch, KeyState, KeyVersion, LifecyclePatch,
    Migration, PutTransitKey, TransitProperties,
};
use model_types::limits::MIGRATED_VERSIONS_MAX;
use model_types::{Family, KeyId, Revision, Right, Scope, Time, Version, migration_info};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Context, Error, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::KeyBinding;

use super::change::{at_revision, target};
use super::transit::{load_live_key, no_change, require_on_key};
use crate::keys::lineage::LineageKey;
use crate::keys::{KeyDetails, KeyService, NewKey, check};

/// A key's settings in Vault, and some of its versions.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MigratedKey {
    pub key: NewKey,
    pub uses_xchacha: bool,
    pub allows_rotation: bool,
    pub first_version: Version,
    /// The versions from `first_version` on. A trimmed one is `None`.
    pub versions: Vec<Option<MigratedVersion>>,
    /// Ends the migration, so that the key can be rotated here.
    pub is_final: bool,
}

/// One version, sealed to the cluster's backup recipient.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MigratedVersion {
    pub created_at: Time,
    pub sealed: Vec<u8>,
}

impl KeyService {
    pub async fn migrate_key(
        &self,
        request: &mut RequestContext,
        source: &MigratedKey,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let new = &source.key;
        request.describe_new_key(&new.name, &new.labels);
        let read = |authz: &AuthorizationContext<'_>| {
            let holder = authz.key(&new.name)?.filter(|key| !key.is_name_released());
            let existing = holder.map(|_| load_live_key(authz, &new.name)).transpose()?;
            source.authorize(authz, existing.as_ref())?;
            source.check(existing.as_ref())?;
            Ok((existing, active_epoch(authz)?))
        };
        let (permit, seen) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let (existing, epoch) = seen.value;
        let id = match &existing {
            Some(key) => key.id,
            None => self.local.environment().random_key_id()?,
        };
        let latest = existing.as_ref().map_or(Version(0), Key::latest);
        let mut transit = source.properties(existing.as_ref());
        let lineage = self.lineage_key(request.deadline).await?;
        let mut versions = Vec::new();
        let mut destroy_before = None;
        for (version, given) in (source.first_version.0..).map(Version).zip(&source.versions) {
            let now = self.local.now();
            let mut stored = KeyVersion::new(version, None, now, Revision::default());
            if let Some(given) = given {
                let material = source.open(request, &lineage, version, given)?;
                let fingerprint = lineage.fingerprint(id, &material)?;
                if version <= latest {
                    self.check_same_material(id, version, fingerprint)?;
                    continue;
                }
                if new.algorithm.family() == Family::Hmac {
                    let bytes = u16::try_from(material.stored().len()).ok();
                    transit.mac_key_bytes =
                        bytes.filter(|it| TransitProperties::MAC_KEY_BYTES.contains(it));
                }
                let binding =
                    KeyBinding { version, is_migrated: true, ..self.first_binding(id, new) };
                let wrapped = self.unwrapper.wrap(&epoch, &binding, material).await?;
                stored = KeyVersion::new(
                    version,
                    Some(wrapped),
                    given.created_at.min(now),
                    stored.revision,
                );
                stored.imported = Some(ImportMetadata { fingerprint, expires_at: None });
            } else if version <= latest {
                // Vault has trimmed this version since it was copied.
                destroy_before = Some(version.next());
                transit.min_available = transit.min_available.max(destroy_before);
                continue;
            } else {
                stored.state = KeyState::Destroyed { at: now };
                transit.min_available = Some(version.next());
            }
            versions.push(stored);
        }
        let change = match &existing {
            // Once the migration is finished, the source's settings no longer overwrite the key's.
            Some(key) if !key.is_migrating() => no_change(at_revision(key), key.lifecycle.transit),
            Some(key) => source.to_change(
                PutTransitKey { versions, destroy_before, ..no_change(at_revision(key), transit) },
                Some(key),
            ),
            None => {
                let key = self.build_key(&request.namespace, id, new, &epoch, false).await?;
                let new_key = Some(CreateKey { rotation_period: None, ..key });
                source.to_change(
                    PutTransitKey {
                        new: new_key,
                        versions,
                        ..no_change(target(request, &new.name), transit)
                    },
                    None,
                )
            }
        };
        self.changed_key(self.put_transit_key(request, permit, change).await?)
    }

    fn check_same_material(
        &self,
        id: KeyId,
        version: Version,
        fingerprint: [u8; 32],
    ) -> Result<(), Error> {
        let stored = self.local.read(|view| model::view::version(view, id, version))?;
        let is_same = |it: KeyVersion| match it.imported {
            Some(imported) => imported.fingerprint == fingerprint,
            // The version had been trimmed in the source when it was migrated.
            None => it.state.destroyed_at().is_some(),
        };
        if stored.is_some_and(is_same) {
            return Ok(());
        }
        Err(conflict(format!("version {version} has other material here than in Vault")))
    }
}

impl MigratedKey {
    fn last_version(&self) -> Version {
        let count = u32::try_from(self.versions.len()).unwrap_or(u32::MAX);
        Version(self.first_version.0.saturating_add(count).saturating_sub(1))
    }

    /// Whether Vault has trimmed a version that `key` still has.
    fn trims(&self, key: &Key) -> bool {
        let available =
            key.lifecycle.transit.min_available.unwrap_or(Version::FIRST)..=key.latest();
        let mut versions = (self.first_version.0..).map(Version).zip(&self.versions);
        key.is_migrating()
            && versions.any(|(version, given)| given.is_none() && available.contains(&version))
    }

    /// Checks the permissions for what a migration does besides importing.
    fn authorize(
        &self,
        authz: &AuthorizationContext<'_>,
        existing: Option<&Key>,
    ) -> Result<(), Error> {
        let new = &self.key;
        if let Some(key) = existing {
            require_on_key(authz, Right::UpdateKey, &new.name)?;
            if self.trims(key) {
                require_on_key(authz, Right::ScheduleVersionDestruction, &new.name)?;
            }
            return check::rotation(authz, new.rotation_period, &new.life);
        }
        let new_key = Some((new.algorithm, new.purpose, new.traits.export));
        let scope = Scope::Namespace(authz.request().namespace.clone());
        authz.require(Right::CreateKey, &scope, Context { new_key, ..authz.policy_context() })?;
        new.check_settings(authz)
    }

    fn check(&self, existing: Option<&Key>) -> Result<(), Error> {
        let new = &self.key;
        if !(1..=MIGRATED_VERSIONS_MAX).contains(&self.versions.len()) {
            let message = format!("`versions` must have 1 to {MIGRATED_VERSIONS_MAX} items");
            return Err(Error::invalid_field("versions", message));
        }
        if new.check_kind()?.is_some()
            || !new.traits.is_imported()
            || new.traits.is_kmip_object
            || !new.algorithm.is_in_vault()
        {
            return Err(Error::invalid_field(
                "algorithm",
                format!("`algorithm`: Vault has no {} keys", new.algorithm),
            ));
        }
        let latest = existing.map_or(Version(0), Key::latest);
        if self.first_version < Version::FIRST || self.first_version > latest.next() {
            return Err(conflict(format!("`first_version` must be from 1 to {}", latest.next())));
        }
        let Some(key) = existing else { return Ok(()) };
        let Some(migration) = key.lifecycle.transit.migration else {
            return Err(conflict(format!(
                "the key {} exists, and did not come from Vault: delete it and release its name, \
                 or choose another name with `--rename`",
                key.name
            )));
        };
        if key.traits.export != new.traits.export {
            // The material is sealed for one `export` setting, which must be the one that applies.
            return Err(conflict(format!(
                "the key {} was migrated with `export` {}",
                key.name, key.traits.export
            )));
        }
        let ours = (key.algorithm, key.purpose, key.traits, migration.uses_xchacha);
        let last = self.last_version();
        if ours != (new.algorithm, new.purpose, new.traits, self.uses_xchacha) {
            Err(conflict(format!("the key {} has another type here than in Vault", key.name)))
        } else if migration.is_finished && last > migration.last_version {
            let finished = migration.last_version;
            Err(conflict(format!(
                "Vault has version {last}, but the migration was finished at version {finished}"
            )))
        } else if self.is_final && last < migration.last_version {
            Err(conflict(format!(
                "the source ends at version {last}, but version {latest} was migrated already"
            )))
        } else {
            Ok(())
        }
    }

    fn properties(&self, existing: Option<&Key>) -> TransitProperties {
        let last_version = self.last_version().max(existing.map_or(Version(0), Key::latest));
        TransitProperties {
            migration: Some(Migration {
                last_version,
                is_finished: self.is_final,
                uses_xchacha: self.uses_xchacha,
            }),
            allows_rotation: self.allows_rotation,
            ..existing.map_or_default(|key| key.lifecycle.transit)
        }
    }

    /// Adds the source's settings to a change. A safeguard that is stricter here stays, so that a
    /// repeated run cannot undo a revocation.
    fn to_change(&self, change: PutTransitKey, existing: Option<&Key>) -> PutTransitKey {
        // A minimum version may come with a later request.
        let latest = change.transit.migration.map_or(Version::FIRST, |it| it.last_version);
        let stricter = |source: Edit<Version>, own: Option<Version>| {
            source.value().map(|it| it.min(latest)).max(own).map_or(Edit::Clear, Edit::Set)
        };
        let own = existing.map(|key| &key.lifecycle);
        let NewKey { rotation_period, deletion_protection, life, .. } = self.key;
        let deletion_protection =
            deletion_protection || existing.is_some_and(|key| key.deletion_protection);
        PutTransitKey {
            patch: KeyPatch {
                rotation_period: Some(rotation_period),
                deletion_protection: Some(deletion_protection),
                ..KeyPatch::default()
            },
            life: LifecyclePatch {
                decrypt_from: stricter(life.decrypt_from, own.and_then(|own| own.decrypt_from)),
                protect_from: stricter(life.protect_from, own.and_then(|own| own.protect_from)),
                ..LifecyclePatch::default()
            },
            ..change
        }
    }

    fn open(
        &self,
        request: &RequestContext,
        lineage: &LineageKey,
        version: Version,
        given: &MigratedVersion,
    ) -> Result<Material, Error> {
        let NewKey { name, algorithm, traits, .. } = &self.key;
        let info = migration_info(&request.namespace, name, version.0, traits.export);
        let packed = lineage.recipient()?.open(&info, &given.sealed);
        packed
            .and_then(|it| Material::import_migrated(*algorithm, &it))
            .map_err(|_| Error::Cryptographic)
    }
}

fn conflict(message: String) -> Error {
    Error::WrongState(message.into())
}
