//! Creates, reads, configures and trims keys for Vault's transit API, in which each of these is a
//! single request.

use model::{
    CreateKey, Edit, Key, KeyChangeTarget, KeyPatch, KeyVersion, LifecyclePatch, PutTransitKey,
    TransitProperties, view,
};
use model_types::{Export, KeyName, Operation, Revision, Right, Span, Time, Version};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, Permit, ReadKeys, ReadResponse,
    RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};

use super::change::{at_revision, target};
use super::rotate::random_mac_key;
use super::transit_import::WrappedImport;
use crate::keys::operations::restrictions::export_limit;
use crate::keys::{KeyService, NewKey, check, load_key};

/// The most versions that a read returns, counted from the newest. It bounds the response's size.
const LISTED_VERSIONS_MAX: u32 = 10_000;

/// The parameters of a transit key to create.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NewTransitKey {
    pub key: NewKey,
    pub transit: TransitProperties,
    /// The material of an imported key.
    pub import: Option<WrappedImport>,
}

/// A key with those of its versions that may still decrypt or verify.
#[derive(Debug, Deserialize, Serialize)]
pub struct TransitKey {
    pub key: Key,
    pub versions: Vec<TransitVersion>,
}

/// One version of a [`TransitKey`].
#[derive(Debug, Deserialize, Serialize)]
pub struct TransitVersion {
    pub version: Version,
    pub created_at: Time,
    /// Empty unless the key has a public key that the caller may read.
    pub public_key: Vec<u8>,
    /// Whether the version cannot be used until it is backed up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_backup: bool,
}

/// A change to a transit key's settings. A field with its default value changes nothing.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TransitConfig {
    pub min_decryption_version: Option<Version>,
    pub min_encryption_version: Edit<Version>,
    pub deletion_allowed: Option<bool>,
    pub rotation_period: Edit<Span>,
    /// Fails the request unless the key can be exported in plaintext.
    pub must_be_exportable: bool,
    pub allows_backup: bool,
}

impl KeyService {
    /// Creates a key with generated or imported material.
    pub async fn create_transit_key(
        &self,
        request: &mut RequestContext,
        NewTransitKey { key: new, transit, import }: &NewTransitKey,
    ) -> Result<ChangeResponse<Key>, Error> {
        request.describe_new_key(&new.name, &new.labels);
        let read = |authz: &AuthorizationContext<'_>| {
            let public = new.check_kind()?;
            let has_material = import.is_some() || public.is_some();
            if has_material != new.traits.is_imported()
                || new.traits.is_kmip_object
                || transit.migration.is_some()
                || !transit.suits(new.algorithm)
            {
                return Err(Error::Invalid(
                    "the properties of the key contradict each other".into(),
                ));
            }
            new.check_settings(authz)?;
            if has_material {
                require_on_key(authz, Right::ImportKey, &new.name)?;
            }
            Ok((public, active_epoch(authz)?))
        };
        let (permit, (public, epoch)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let id = self.local.environment().random_key_id()?;
        let binding = self.first_binding(id, new);
        let mut transit = *transit;
        let version = match (import, public, transit.mac_key_bytes) {
            (Some(import), ..) => {
                let material = self.unwrap_import(request, new.algorithm, import).await?;
                transit.mac_key_bytes = u16::try_from(material.stored().len()).ok();
                transit.mac_key_bytes.take_if(|_| new.purpose != model_types::Purpose::Mac);
                if !transit.suits(new.algorithm) {
                    return Err(Error::Invalid(
                        "the size of an HMAC key must be 32 to 512 bytes".into(),
                    ));
                }
                self.imported_version(request, &epoch, &binding, material).await?
            }
            (None, Some(public), _) => {
                first_version(self.unwrapper.wrap_public(&epoch, &binding, &public).await?)
            }
            (None, None, Some(bytes)) => first_version(
                self.unwrapper
                    .wrap(&epoch, &binding, random_mac_key(new.algorithm, bytes)?)
                    .await?,
            ),
            (None, None, None) => {
                first_version(self.unwrapper.generate_wrapped(&epoch, &binding).await?)
            }
        };
        let key = self.build_key(&request.namespace, id, new, &epoch, false).await?;
        let change = PutTransitKey {
            new: Some(CreateKey { rotation_period: None, ..key }),
            versions: vec![KeyVersion { created_at: self.local.now(), ..version }],
            patch: KeyPatch { rotation_period: Some(new.rotation_period), ..KeyPatch::default() },
            ..no_change(target(request, &new.name), transit)
        };
        self.put_transit_key(request, permit, change).await
    }

    pub async fn show_transit_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
    ) -> Result<ReadResponse<TransitKey>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_key(authz, name)?;
            let scope = &authz.resource().scope;
            let shows_public = key.algorithm.has_public_key()
                && !key.traits.is_derived()
                && key.state.kind().allows(Operation::ShowPublicKey)
                && authz.is_allowed(Right::ShowPublicKey, scope)?;
            let skipped =
                (key.decrypt_from().0 - 1).max(key.latest().0.saturating_sub(LISTED_VERSIONS_MAX));
            let mut versions = Vec::new();
            if authz.is_allowed(Right::ListVersions, scope)? {
                for stored in view::versions(
                    authz,
                    key.id,
                    Some(Version(skipped)),
                    LISTED_VERSIONS_MAX as usize,
                )? {
                    if !stored.state.kind().allows(Operation::Maintain) {
                        continue;
                    }
                    let public = shows_public
                        .then(|| super::public::public(&key, &stored, authz.now()).ok());
                    let public_key = public.flatten().map_or_default(|it| it.raw);
                    versions.push(TransitVersion {
                        version: stored.version,
                        created_at: stored.created_at,
                        public_key,
                        awaits_backup: stored.awaits_backup.is_some(),
                    });
                }
            }
            Ok(TransitKey { key, versions })
        };
        self.requests.read::<ReadKeys, _>(request, read).await
    }

    pub async fn configure_transit_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        config: &TransitConfig,
    ) -> Result<ChangeResponse<Key>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            check::rotation(authz, config.rotation_period.value(), &LifecyclePatch::default())?;
            let key = load_live_key(authz, name)?;
            // A rotation that waits for a backup has not changed the primary version yet.
            let is_pending = view::key_awaits_backup(authz, key.id)?;
            let latest = if is_pending { key.latest() } else { key.primary };
            config.to_change(&key, latest, export_limit(authz, &key)?)
        };
        let (permit, change) = self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        self.put_transit_key(request, permit, change).await
    }

    /// Schedules the destruction of the versions before `first_kept`, which may no longer be used.
    pub async fn trim_transit_key(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        first_kept: Version,
    ) -> Result<ChangeResponse<Key>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_live_key(authz, name)?;
            if key.deletion_protection {
                // In Vault, `deletion_allowed` does not apply to trimming. Natively, the caller
                // would have to turn the protection off, so they need that permission.
                require_on_key(authz, Right::UpdateKey, name)?;
            }
            check_trim(&key, first_kept)?;
            let transit =
                TransitProperties { min_available: Some(first_kept), ..key.lifecycle.transit };
            Ok(PutTransitKey {
                destroy_before: Some(first_kept),
                ..no_change(at_revision(&key), transit)
            })
        };
        let (permit, change) = self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        self.put_transit_key(request, permit, change).await
    }

    pub(super) async fn put_transit_key(
        &self,
        request: &mut RequestContext,
        permit: Permit<ChangeKeys>,
        change: PutTransitKey,
    ) -> Result<ChangeResponse<Key>, Error> {
        let proposed = self.requests.propose(request, permit, change).await?;
        proposed.map_err(|reject| request.handle_rejection(reject))
    }
}

impl TransitConfig {
    fn to_change(
        &self,
        key: &Key,
        latest: Version,
        export_limit: Export,
    ) -> Result<PutTransitKey, Error> {
        let decryption = self.min_decryption_version.unwrap_or(key.decrypt_from());
        let encryption = match self.min_encryption_version {
            Edit::Keep => key.lifecycle.protect_from,
            edit @ (Edit::Clear | Edit::Set(_)) => edit.value(),
        };
        let available = key.lifecycle.transit.min_available.unwrap_or(Version::FIRST);
        let problem = match encryption {
            _ if decryption > latest => {
                format!(
                    "cannot set min decryption version of {decryption}, latest key version is {latest}"
                )
            }
            Some(version) if version > latest => {
                format!(
                    "cannot set min encryption version of {version}, latest key version is {latest}"
                )
            }
            Some(version) if version < decryption => format!(
                "cannot set min encryption/decryption values; min encryption version of {version} must be \
                 greater than or equal to min decryption version of {decryption}"
            ),
            _ if decryption < available => {
                "min decryption version should not be less than min available version".into()
            }
            None if available > Version::FIRST => {
                "min encryption version should not be less than min available version".into()
            }
            _ if self.must_be_exportable && export_limit != Export::Plaintext => {
                "exportable can only be set when the key is created".into()
            }
            _ if self.allows_backup && key.traits.is_linked() => {
                "a linked key cannot be backed up: its private key stays in the token".into()
            }
            Some(_) | None => String::new(),
        };
        if !problem.is_empty() {
            return Err(Error::Invalid(problem.into()));
        }
        let mut transit = key.lifecycle.transit;
        transit.allows_backup |= self.allows_backup;
        // Sending the period again must not postpone the next rotation.
        let period = Some(self.rotation_period.value()).filter(|period| {
            !self.rotation_period.is_keep() && *period != key.rotation.map(|it| it.period)
        });
        Ok(PutTransitKey {
            patch: KeyPatch {
                rotation_period: period,
                deletion_protection: self.deletion_allowed.map(|is_allowed| !is_allowed),
                ..KeyPatch::default()
            },
            life: LifecyclePatch {
                decrypt_from: self.min_decryption_version.into(),
                protect_from: self.min_encryption_version,
                ..LifecyclePatch::default()
            },
            ..no_change(at_revision(key), transit)
        })
    }
}

fn check_trim(key: &Key, first_kept: Version) -> Result<(), Error> {
    let problem = match key.lifecycle.protect_from {
        _ if Some(first_kept) < key.lifecycle.transit.min_available => "cannot be decremented",
        None => "cannot be set when minimum encryption version is not set",
        Some(version) if first_kept > version => {
            "cannot be greater than minimum encryption version"
        }
        Some(_) if first_kept > key.decrypt_from() => {
            "cannot be greater than minimum decryption version"
        }
        Some(_) => return Ok(()),
    };
    Err(Error::Invalid(format!("minimum available version {problem}").into()))
}

fn first_version(wrapped: model::WrappedMaterial) -> KeyVersion {
    KeyVersion::new(Version::FIRST, Some(wrapped), Time(0), Revision::default())
}

/// Loads a key unless its destruction is scheduled or done.
pub(super) fn load_live_key(
    authz: &AuthorizationContext<'_>,
    name: &KeyName,
) -> Result<Key, Error> {
    let key = load_key(authz, name)?;
    if key.state.kind().allows(Operation::Maintain) {
        Ok(key)
    } else {
        Err(Error::wrong_key_state(key.state))
    }
}

pub(super) fn require_on_key(
    authz: &AuthorizationContext<'_>,
    right: Right,
    name: &KeyName,
) -> Result<(), Error> {
    let scope = model_types::Scope::Key(authz.request().namespace.clone(), name.clone());
    authz.require(right, &scope, authz.policy_context())
}

/// A change that only stores `transit`.
pub(super) fn no_change(target: KeyChangeTarget, transit: TransitProperties) -> PutTransitKey {
    let (patch, life) = Default::default();
    PutTransitKey {
        target,
        new: None,
        transit,
        versions: Vec::new(),
        destroy_before: None,
        patch,
        life,
    }
}
