//! The storage encoding of keys and key versions.
//!
//! A key that uses no attributes newer than state format 3 keeps its original encoding. Newer
//! attributes are stored in an added enum variant of an existing field. Optional trailing bytes
//! would not work, because keys are also embedded in the middle of other records.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model_types::{Algorithm, KeyId, KeyName, Label, Namespace, Purpose, Revision, Time, Version};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::lifecycle::{ImportMetadata, KeyExtensions, KeyLifecycle, Phase};
use super::state::{Key, KeyState, KeyTraits, KeyVersion, Rotation, WrappedMaterial};
use super::transit::TransitProperties;

#[derive(Deserialize, Serialize)]
struct StoredKey<'a> {
    id: KeyId,
    namespace: Cow<'a, Namespace>,
    name: Cow<'a, KeyName>,
    algorithm: Algorithm,
    purpose: Purpose,
    state: KeyState,
    primary: Version,
    created_at: Time,
    updated_at: Time,
    description: Cow<'a, str>,
    labels: Cow<'a, BTreeMap<Label, Label>>,
    rotation: Option<Rotation>,
    deletion_protection: bool,
    traits: StoredTraits<'a>,
    revision: Revision,
}

/// The stored form of a key's immutable properties. Older releases stored a flag byte with a value
/// from 0 to 3 here, and the first four variants encode to those same bytes.
#[derive(Deserialize, Serialize)]
enum StoredTraits<'a> {
    Plain,
    Exportable,
    Hsm,
    ExportableHsm,
    WithLife(KeyTraits, Cow<'a, KeyLifecycle>),
    WithTransit(KeyTraits, Cow<'a, KeyLifecycle>, TransitProperties),
    WithExtensions(KeyTraits, Cow<'a, KeyLifecycle>, TransitProperties, Cow<'a, KeyExtensions>),
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let traits =
            match (self.lifecycle == KeyLifecycle::default()).then(|| self.traits.to_bits()) {
                Some(0) => StoredTraits::Plain,
                Some(1) => StoredTraits::Exportable,
                Some(2) => StoredTraits::Hsm,
                Some(3) => StoredTraits::ExportableHsm,
                Some(_) | None if self.lifecycle.extensions != KeyExtensions::default() => {
                    StoredTraits::WithExtensions(
                        self.traits,
                        Cow::Borrowed(&self.lifecycle),
                        self.lifecycle.transit,
                        Cow::Borrowed(&self.lifecycle.extensions),
                    )
                }
                Some(_) | None if self.lifecycle.transit == TransitProperties::default() => {
                    StoredTraits::WithLife(self.traits, Cow::Borrowed(&self.lifecycle))
                }
                Some(_) | None => {
                    let lifecycle = Cow::Borrowed(&self.lifecycle);
                    StoredTraits::WithTransit(self.traits, lifecycle, self.lifecycle.transit)
                }
            };
        let stored = StoredKey {
            id: self.id,
            namespace: Cow::Borrowed(&self.namespace),
            name: Cow::Borrowed(&self.name),
            algorithm: self.algorithm,
            purpose: self.purpose,
            state: self.state,
            primary: self.primary,
            created_at: self.created_at,
            updated_at: self.updated_at,
            description: Cow::Borrowed(&self.description),
            labels: Cow::Borrowed(&self.labels),
            rotation: self.rotation,
            deletion_protection: self.deletion_protection,
            traits,
            revision: self.revision,
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = StoredKey::deserialize(deserializer)?;
        let legacy =
            |number| (KeyTraits::from_bits(number).unwrap_or_default(), KeyLifecycle::default());
        let (traits, lifecycle) = match stored.traits {
            StoredTraits::Plain => legacy(0),
            StoredTraits::Exportable => legacy(1),
            StoredTraits::Hsm => legacy(2),
            StoredTraits::ExportableHsm => legacy(3),
            StoredTraits::WithLife(traits, lifecycle) => (traits, lifecycle.into_owned()),
            StoredTraits::WithTransit(traits, lifecycle, transit) => {
                (traits, KeyLifecycle { transit, ..lifecycle.into_owned() })
            }
            StoredTraits::WithExtensions(traits, lifecycle, transit, extensions) => {
                let extensions = extensions.into_owned();
                (traits, KeyLifecycle { transit, extensions, ..lifecycle.into_owned() })
            }
        };
        Ok(Self {
            id: stored.id,
            namespace: stored.namespace.into_owned(),
            name: stored.name.into_owned(),
            algorithm: stored.algorithm,
            purpose: stored.purpose,
            state: stored.state,
            primary: stored.primary,
            created_at: stored.created_at,
            updated_at: stored.updated_at,
            description: stored.description.into_owned(),
            labels: stored.labels.into_owned(),
            rotation: stored.rotation,
            deletion_protection: stored.deletion_protection,
            traits,
            revision: stored.revision,
            lifecycle,
        })
    }
}

#[derive(Deserialize, Serialize)]
struct StoredVersion {
    version: Version,
    created_at: Time,
    state: StoredState,
    revision: Revision,
}

#[derive(Deserialize, Serialize)]
enum StoredState {
    Enabled(WrappedMaterial),
    Disabled(WrappedMaterial),
    DestructionScheduled { wrapped: WrappedMaterial, at: Time },
    Destroyed { at: Time },
    WithLife(KeyState, Option<WrappedMaterial>, Phase, Option<ImportMetadata>),
    AwaitsBackup(KeyState, Option<WrappedMaterial>, Phase, Option<ImportMetadata>, Revision),
}

impl Serialize for KeyVersion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { version, created_at, state, wrapped, revision, phase, imported, awaits_backup } =
            self.clone();
        if let Some(added) = awaits_backup {
            let state = StoredState::AwaitsBackup(state, wrapped, phase, imported, added);
            return StoredVersion { version, created_at, state, revision }.serialize(serializer);
        }
        let state = match (state, wrapped, phase, imported) {
            (KeyState::Enabled, Some(wrapped), Phase::Active, None) => {
                StoredState::Enabled(wrapped)
            }
            (KeyState::Disabled, Some(wrapped), Phase::Active, None) => {
                StoredState::Disabled(wrapped)
            }
            (KeyState::DestructionScheduled { at }, Some(wrapped), Phase::Active, None) => {
                StoredState::DestructionScheduled { wrapped, at }
            }
            (KeyState::Destroyed { at }, None, Phase::Active, None) => {
                StoredState::Destroyed { at }
            }
            (state, wrapped, phase, imported) => {
                StoredState::WithLife(state, wrapped, phase, imported)
            }
        };
        StoredVersion { version, created_at, state, revision }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KeyVersion {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let StoredVersion { version, created_at, state, revision } =
            StoredVersion::deserialize(deserializer)?;
        let legacy = |state, wrapped| (state, wrapped, Phase::Active, None);
        let mut awaits_backup = None;
        let (state, wrapped, phase, imported) = match state {
            StoredState::Enabled(wrapped) => legacy(KeyState::Enabled, Some(wrapped)),
            StoredState::Disabled(wrapped) => legacy(KeyState::Disabled, Some(wrapped)),
            StoredState::DestructionScheduled { wrapped, at } => {
                legacy(KeyState::DestructionScheduled { at }, Some(wrapped))
            }
            StoredState::Destroyed { at } => legacy(KeyState::Destroyed { at }, None),
            StoredState::WithLife(state, wrapped, phase, imported) => {
                (state, wrapped, phase, imported)
            }
            StoredState::AwaitsBackup(state, wrapped, phase, imported, added) => {
                awaits_backup = Some(added);
                (state, wrapped, phase, imported)
            }
        };
        Ok(Self { version, created_at, state, wrapped, revision, phase, imported, awaits_backup })
    }
}
