//! Backs up and restores a single key with all its versions and usage counters.
//!
//! A lineage is a cluster and the clusters restored from it. A backup has one of two formats:
//!
//! ```text
//! "SRKEY" | 1 | 1 | ciphertext under this lineage's backup key
//! "SRKEY" | 1 | 2 | HPKE to the backup recipient of another lineage
//! ```
//!
//! The plaintext is [`BackupContents`] in the state's record encoding, followed by each version's key
//! material, and then by the key's attributes if it has any.

use std::sync::Arc;

use crypto::key::Key as Material;
use crypto::{Header, SecretBytes, Suite};
use model::{
    Attribute, KekEpoch, Key, KeyAttributes, KeyState, KeyVersion, NameStatus, RestoreDeletedKey,
    RestoreKey, RestoreKeyWith, Usage, view,
};
use model_types::limits::{
    ATTRIBUTES_BYTES_MAX, KEY_BACKUP_MAX, KEY_BACKUP_VERSIONS_MAX, REASON_MAX,
};
use model_types::text::is_plain_line;
use model_types::{KeyName, Label, Operation, Purpose, Right, Scope, Version};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Context, Error, ExportKeys, OperationInput,
    PendingResult, Permit, ReadKeys, ReadResponse, RequestContext, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::{KeyBinding, internal};
use zeroize::Zeroizing;

use super::change::at_revision;
use super::transit::require_on_key;
use crate::keys::lineage::LineageKey;
use crate::keys::objects::attributes::names;
use crate::keys::operations::export::{ExportProtection, check_export};
use crate::keys::operations::key_access::KeyAccess;
use crate::keys::operations::select_versions::{UsableVersion, load_version};
use crate::keys::{KeyDetails, KeyService, check, load_key};

const LINEAGE_HEADER: &[u8; 7] = b"SRKEY\x01\x01";
const RECIPIENT_HEADER: &[u8; 7] = b"SRKEY\x01\x02";

#[derive(Deserialize, Serialize)]
struct BackupContents {
    key: Key,
    usage: Usage,
    /// Each version's metadata and usage, and the length of its key material (0 if it has none).
    versions: Vec<(KeyVersion, Usage, usize)>,
}

impl KeyService {
    /// Returns an encrypted backup of a key. Without a `recipient`, only this cluster and clusters
    /// restored from it can decrypt the backup.
    pub async fn back_up(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        recipient: Option<&[u8]>,
    ) -> Result<Vec<u8>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_key(authz, name)?;
            if recipient.is_some() {
                check_export(authz, &key, ExportProtection::Sealed)?;
            }
            if key.purpose == Purpose::PublicOnly {
                return Err(Error::UnsupportedForKey(
                    "a public key alone has no backup: read it instead".into(),
                ));
            }
            if key.purpose == Purpose::CertificateAuthority {
                let message = "a CA's key has no backup of its own: back up the cluster";
                return Err(Error::UnsupportedForKey(message.into()));
            }
            if !key.state.kind().allows(Operation::Maintain) {
                return Err(Error::wrong_key_state(key.state));
            }
            let latest = key.latest().0;
            if latest > KEY_BACKUP_VERSIONS_MAX {
                let message = format!(
                    "the key has {latest} versions, but a backup can hold at most \
                     {KEY_BACKUP_VERSIONS_MAX}"
                );
                return Err(Error::Invalid(message.into()));
            }
            authz.add_cost(crate::keys::operations::cost::UNWRAP * latest)?;
            let shared_key = Arc::new(key.clone());
            let versions = (1..=latest).map(Version).map(|version| {
                authz.require_key_use(Right::BackUpKey, &shared_key, version, &[])?;
                let stored = load_version(authz, &key, version)?;
                stored.check_backed_up()?;
                Ok(stored)
            });
            Ok((versions.collect::<Result<Vec<_>, Error>>()?, key))
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<ExportKeys>, (versions, key): (Vec<KeyVersion>, Key)| async move {
            let plaintext =
                self.encode_backup(self.key_access(permit, deadline), key, versions).await?;
            let (head, body) = match recipient {
                Some(recipient) => {
                    let sealed = crypto::seal::seal(recipient, RECIPIENT_HEADER, &plaintext);
                    (
                        RECIPIENT_HEADER,
                        sealed.map_err(|_| {
                            Error::invalid_field(
                                "recipient",
                                "`recipient` must be a valid public key",
                            )
                        })?,
                    )
                }
                None => {
                    let key = self.lineage_key(deadline).await?.backup_key()?;
                    let header = Header {
                        suite: Suite::XAes256Gcm,
                        key: self.local.lineage().0,
                        version: 1,
                    };
                    (
                        LINEAGE_HEADER,
                        crypto::encrypt(header, &key, LINEAGE_HEADER, &plaintext)
                            .map_err(internal)?,
                    )
                }
            };
            let backup = [&head[..], &body].concat();
            let mut pending = PendingResult::with_capacity(1);
            check::length("backup", backup.len(), KEY_BACKUP_MAX)?;
            pending.push(Ok(backup), None, None, 0);
            Ok(pending)
        };
        let input = OperationInput::default();
        self.operations.perform(request, input, read, compute).await?.remove(0)
    }

    async fn encode_backup(
        &self,
        mut key_access: KeyAccess<'_>,
        mut key: Key,
        stored: Vec<KeyVersion>,
    ) -> Result<Zeroizing<Vec<u8>>, Error> {
        let shared = Arc::new(key.clone());
        let local = &self.local;
        let mut versions = Vec::new();
        let mut materials = Vec::new();
        for mut stored in stored {
            let version = stored.version;
            let mut length = 0;
            if stored.wrapped.is_some() {
                let usable = UsableVersion::new(Arc::clone(&shared), stored.clone())?;
                stored.wrapped = None;
                length = materials.push_mut(key_access.unwrap_in_hsm(&usable).await?).len();
            }
            versions.push((stored, local.read(|view| view::usage(view, key.id, version))?, length));
        }
        let usage = local.read(|view| view::key_usage(view, key.id))?;
        let attributes = local.read(|view| view::key_attributes(view, key.id))?;
        let tail = if attributes == KeyAttributes::default() {
            Vec::new()
        } else {
            trust::encode(&attributes)
        };
        key.lifecycle.extensions.name = NameStatus::Held;
        let head = trust::encode(&BackupContents { key, usage, versions });
        // Allocate the full size now: a reallocation would leave copies of key material in freed
        // memory.
        let length =
            head.len() + tail.len() + materials.iter().map(SecretBytes::len).sum::<usize>();
        let mut plaintext = Zeroizing::new(Vec::with_capacity(length));
        plaintext.extend(head);
        for material in materials {
            material.expose(|bytes| plaintext.extend_from_slice(bytes));
        }
        plaintext.extend(tail);
        Ok(plaintext)
    }

    /// The public key to which unrelated clusters encrypt key backups for this cluster.
    pub async fn backup_recipient(
        &self,
        request: &mut RequestContext,
    ) -> Result<ReadResponse<Vec<u8>>, Error> {
        let ReadResponse { index, .. } =
            self.requests.read::<ReadKeys, _>(request, |_| Ok(())).await?;
        let value = self.lineage_key(request.deadline).await?.recipient()?.public().to_vec();
        Ok(ReadResponse { value, index })
    }

    /// Restores a key backup into the request's namespace, optionally under a new name.
    pub async fn restore(
        &self,
        request: &mut RequestContext,
        backup: &[u8],
        name: Option<&KeyName>,
        must_be_new: bool,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        check::length("backup", backup.len(), KEY_BACKUP_MAX)?;
        let (_, epoch) =
            self.requests.decide::<ChangeKeys, _>(request, |authz| active_epoch(authz)).await?;
        let lineage = self.lineage_key(request.deadline).await?;
        let (mut change, attributes) = self.decrypt_backup(&lineage, backup, &epoch.value).await?;
        self.local.read(|view| omit_destroyed_material(view, &mut change))?;
        change.key.namespace = request.namespace.clone();
        if let Some(name) = name {
            change.key.name = name.clone();
        }
        request.describe_new_key(&change.key.name, &change.key.labels);
        let read = |authz: &AuthorizationContext<'_>| {
            if let Some(deleted) = find_deleted_key(authz, &change)? {
                return Ok(Some(deleted));
            }
            authorize_restore(authz, &change.key)?;
            for name in names(&attributes.attributes) {
                authz.check_further_name(&change.key, name)?;
            }
            if must_be_new
                && authz.key(&change.key.name)?.is_some_and(|key| !key.is_name_released())
            {
                return Err(model::Reject::key_exists(&change.key.name).into());
            }
            Ok(None)
        };
        let (permit, deleted) = self.requests.decide::<ChangeKeys, _>(request, read).await?;
        let proposed = if let Some(key) = deleted.value {
            let change = RestoreDeletedKey { target: at_revision(&key), restore: change };
            self.requests.propose(request, permit, change).await?
        } else if attributes == KeyAttributes::default() {
            self.requests.propose(request, permit, change).await?
        } else {
            self.requests
                .propose(request, permit, RestoreKeyWith { restore: change, attributes })
                .await?
        };
        match proposed {
            Ok(response) => self.changed_key(response),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    /// Decrypts and validates a key backup, and wraps each version under this cluster's KEK.
    async fn decrypt_backup(
        &self,
        lineage: &LineageKey,
        backup: &[u8],
        epoch: &KekEpoch,
    ) -> Result<(RestoreKey, KeyAttributes), Error> {
        let (plaintext, is_of_lineage) = match backup.split_first_chunk() {
            Some((LINEAGE_HEADER, body)) => {
                (crypto::decrypt(&lineage.backup_key()?, LINEAGE_HEADER, body), true)
            }
            Some((RECIPIENT_HEADER, body)) => {
                (lineage.recipient()?.open(RECIPIENT_HEADER, body), false)
            }
            Some(_) | None => return Err(Error::Cryptographic),
        };
        let read = plaintext.ok().and_then(|plaintext| plaintext.expose(parse));
        let (BackupContents { key, usage, versions: all }, materials, attributes) =
            read.ok_or(Error::Cryptographic)?;
        self.check_draft(key.algorithm)?;
        self.local.read(|view| {
            check::rotation(
                view,
                key.rotation.map(|it| it.period),
                &model::LifecyclePatch::default(),
            )
        })?;
        let mut versions = Vec::with_capacity(all.len());
        for ((mut stored, usage, _), material) in all.into_iter().zip(materials) {
            stored.wrapped = None;
            if let Some(material) = material {
                if let Some(imported) = &mut stored.imported {
                    imported.fingerprint = lineage.fingerprint(key.id, &material)?;
                }
                let binding = KeyBinding::for_version(self.local.lineage(), &key, stored.version);
                stored.wrapped = Some(self.unwrapper.wrap(epoch, &binding, material).await?);
            }
            versions.push((stored, usage));
        }
        Ok((RestoreKey { key, usage, versions, is_of_lineage }, attributes))
    }
}

/// Removes material that this cluster has destroyed. It would never be restored, but even a rejected
/// command stays in the Raft log of every member, after they have confirmed that they have no copy.
fn omit_destroyed_material(
    records: &dyn model::Records,
    change: &mut RestoreKey,
) -> Result<(), model::StateReadError> {
    let Some(key) = view::key_by_id(records, change.key.id)? else { return Ok(()) };
    for (version, _) in &mut change.versions {
        let stored = view::version(records, key.id, version.version)?;
        if stored.map_or(key.state, |stored| stored.state).destroyed_at().is_some() {
            version.wrapped = None;
        }
    }
    Ok(())
}

/// Parses a decrypted key backup. Anyone can encrypt a backup to this cluster's public key, so the
/// contents are validated as untrusted input.
fn parse(plaintext: &[u8]) -> Option<(BackupContents, Vec<Option<Material>>, KeyAttributes)> {
    let (contents, mut rest): (BackupContents, _) = trust::decode_first(plaintext).ok()?;
    let BackupContents { key, versions, .. } = &contents;
    let phases = versions.iter().map(|(held, ..)| &held.phase).chain([&key.lifecycle.phase]);
    let reasons: Vec<_> = phases.filter_map(|phase| Some(&phase.compromise()?.reason)).collect();
    let is_label = |(name, value): (&Label, &Label)| {
        Label::name(name.as_str()).is_ok() && Label::value(value.as_str()).is_ok()
    };
    let is_valid = versions.len() <= KEY_BACKUP_VERSIONS_MAX as usize
        && KeyName::new(key.name.as_str()).is_ok()
        && check::description(&key.description).is_ok()
        && check::purpose(key.algorithm, key.purpose).is_ok()
        && key.labels.iter().all(is_label)
        && key.lifecycle.extensions.name == NameStatus::Held
        && key.protect_from() <= key.primary
        && versions.iter().all(|(stored, ..)| stored.awaits_backup.is_none())
        && key
            .lifecycle
            .jitter
            .is_none_or(|jitter| key.rotation.is_some_and(|it| jitter < it.period))
        && reasons.iter().all(|reason| reason.len() <= REASON_MAX && is_plain_line(reason));
    let mut materials = Vec::new();
    for (KeyVersion { version, .. }, _, length) in versions.iter().filter(|_| is_valid) {
        let bytes = rest.split_off(..*length)?;
        let stored = SecretBytes::from_zeroizing(Zeroizing::new(bytes.to_vec()));
        materials.push(match (bytes.is_empty(), key.algorithm.has_public_key()) {
            (true, _) => None,
            (false, is_pair) if key.migration_of(*version).is_some() => {
                let material = Material::from_migrated(key.algorithm, &stored).ok()?;
                let is_valid = if is_pair {
                    material.public().is_ok()
                } else {
                    Material::import(key.algorithm, material.stored()).is_ok()
                };
                Some(is_valid.then_some(material)?)
            }
            (false, true) => {
                Some(Some(Material::new(key.algorithm, stored)).filter(|it| it.public().is_ok())?)
            }
            (false, false) => Some(Material::import(key.algorithm, &stored).ok()?),
        });
    }
    let attributes: KeyAttributes =
        if rest.is_empty() { KeyAttributes::default() } else { trust::decode(rest).ok()? };
    // A revocation may add its reason to attributes that are at their limit.
    let before_revocation =
        attributes.attributes.split_last().map_or(&[][..], |(_, others)| others);
    let is_valid = is_valid
        && rest.len() <= 2 * ATTRIBUTES_BYTES_MAX
        && Attribute::check_all(before_revocation).is_ok()
        && attributes
            .attributes
            .iter()
            .all(|it| Attribute::check_all(std::slice::from_ref(it)).is_ok())
        && key.traits.derivation.supports(key.algorithm, key.purpose)
        && key.lifecycle.transit.suits(key.algorithm)
        && attributes.kmip.is_some() == key.traits.is_kmip_object
        && (!key.traits.is_kmip_object || (versions.len() == 1 && key.rotation.is_none()));
    is_valid.then_some((contents, materials, attributes))
}

/// Returns the backup's key if it has released its name and is not destroyed yet. Restoring it then
/// undoes the deletion, for which the caller needs the same permissions as in separate requests.
fn find_deleted_key(
    authz: &AuthorizationContext<'_>,
    RestoreKey { key: backup, is_of_lineage, .. }: &RestoreKey,
) -> Result<Option<Key>, Error> {
    let is_restorable = |key: &Key| {
        let released = key.is_name_released().then_some(&key.name).or(key.former_name());
        *is_of_lineage
            && key.namespace == backup.namespace
            && key.state.destroy_at().is_some()
            && released == Some(&backup.name)
    };
    let Some(key) = view::key_by_id(authz, backup.id)?.filter(is_restorable) else {
        return Ok(None);
    };
    let enable = (backup.state == KeyState::Enabled).then_some(Right::EnableKey);
    for right in [Right::ImportKey, Right::CancelKeyDestruction].into_iter().chain(enable) {
        require_on_key(authz, right, &key.name)?;
    }
    Ok(Some(key))
}

/// Checks that the caller may create the key or, if it exists, import material into it. Otherwise
/// restoring a key backup would bypass policies that forbid those actions.
fn authorize_restore(authz: &AuthorizationContext<'_>, key: &Key) -> Result<(), Error> {
    if authz.key(&key.name)?.is_some_and(|present| present.id == key.id) {
        let scope = Scope::Key(key.namespace.clone(), key.name.clone());
        return authz.require(Right::ImportKey, &scope, authz.policy_context());
    }
    check::export(authz, key.traits.export)?;
    let new_key = Some((key.algorithm, key.purpose, key.traits.export));
    let scope = Scope::Namespace(key.namespace.clone());
    authz.require(Right::CreateKey, &scope, Context { new_key, ..authz.policy_context() })
}
