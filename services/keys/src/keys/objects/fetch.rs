//! Releases an object's material to a KMIP client, in plaintext or wrapped under a raw AES key.

use std::sync::Arc;

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use model::{Key, KmipDescription, view};
use model_types::{
    Algorithm, Export, KeyFormat, KeyName, KeyUse, Operation, Purpose, Right, Scope, State,
};
use pipeline::{
    AuthorizationContext, Error, ErrorDetail, ExportKeys, OperationInput, PendingResult, Permit,
    RequestContext,
};
use serde::{Deserialize, Serialize};
use wrapping::internal;
use zeroize::Zeroizing;

use crate::keys::operations::perform::OperationItem;
use crate::keys::operations::raw::{RawEncryption, check_encryption};
use crate::keys::operations::restrictions::export_limit;
use crate::keys::operations::select_versions::{
    CandidateVersions, UsableVersion, VersionFinder, VersionSelector, load_version, state_at,
};
use crate::keys::{KeyService, load_other_key, load_shared_key};

/// The form in which to release an object's material.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct FetchOptions {
    /// Encode a private key as PKCS#1 or SEC 1 instead of PKCS#8.
    pub is_traditional: bool,
    pub wrapping: Option<KeyWrapping>,
}

impl FetchOptions {
    fn approval_details(&self) -> Vec<(String, String)> {
        let Some(KeyWrapping { key, cipher, .. }) = &self.wrapping else {
            return vec![("protection".into(), "plaintext".into())];
        };
        vec![
            ("protection".into(), "wrapped".into()),
            ("wrapping_key".into(), key.to_string()),
            ("wrapping_mode".into(), cipher.mode.to_string()),
        ]
    }
}

/// How to wrap released material.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeyWrapping {
    pub key: KeyName,
    pub cipher: Cipher,
    /// Wrap the material inside a TTLV Key Value structure, as KMIP does by default.
    pub is_ttlv: bool,
}

/// An object's released material, with what is needed to describe it.
#[derive(Debug, Deserialize, Serialize)]
pub struct FetchedObject {
    pub algorithm: Algorithm,
    /// `None` for a key that is not a KMIP object.
    pub description: Option<KmipDescription>,
    pub material: FetchedMaterial,
}

#[derive(Debug, Deserialize, Serialize)]
pub enum FetchedMaterial {
    Plain(#[serde(with = "crypto::between_members")] SecretBytes),
    Wrapped { ciphertext: Vec<u8>, iv: Vec<u8> },
}

type Fetchable = (UsableVersion, Option<KmipDescription>, Option<CandidateVersions>);

impl KeyService {
    /// Exports the material of a key's primary version.
    pub async fn fetch_object(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        options: &FetchOptions,
    ) -> Result<FetchedObject, Error> {
        request.progress.approval.details = options.approval_details();
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_shared_key(authz, name)?;
            authz.require_key_use(Right::ExportKey, &key, key.primary, &[])?;
            let usable = fetchable_version(authz, &key)?;
            let needed =
                if options.wrapping.is_some() { Export::Sealed } else { Export::Plaintext };
            check_export_limit(authz, &key, needed)?;
            let description = view::key_attributes(authz, key.id)?.kmip.map(|it| it.description);
            let under =
                options.wrapping.as_ref().map(|it| find_wrapping_key(authz, it)).transpose()?;
            Ok((usable, description, under))
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<ExportKeys>, (usable, description, under): Fetchable| async move {
            let mut key_access = self.key_access(permit, deadline);
            let algorithm = usable.key.algorithm;
            let key = key_access.material(&usable).await?;
            let plain = encode(&key, options.is_traditional)?;
            let bytes = plain.len();
            let under = under.as_ref().map(|candidates| &candidates[0]);
            let mut pending = PendingResult::with_capacity(1);
            let material = match under.zip(options.wrapping.clone()) {
                None => FetchedMaterial::Plain(plain),
                Some((under, KeyWrapping { mut cipher, is_ttlv, .. })) => {
                    cipher.ensure_iv().map_err(|error| internal(error.into()))?;
                    let plaintext = if is_ttlv { key_value_structure(&plain) } else { plain };
                    let item =
                        RawEncryption { plaintext: &plaintext, cipher: &cipher, version: None };
                    item.check(&under.key)?;
                    pending.details.extend(item.audit_detail());
                    let ciphertext = item.run(under, &*key_access.material(under).await?)?.bytes;
                    FetchedMaterial::Wrapped { ciphertext, iv: cipher.iv }
                }
            };
            let fetched = FetchedObject { algorithm, description, material };
            pending.push(Ok(fetched), Some(usable.id()), under.map(UsableVersion::id), bytes);
            Ok(pending)
        };
        self.operations.perform(request, OperationInput::default(), read, compute).await?.remove(0)
    }

    /// Returns the SHA-256 of the material that [`Self::fetch_object`] returns in plaintext. A digest
    /// can reveal a secret, so this has the same guards. It does not count as a use of the key.
    pub async fn object_digest(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        is_traditional: bool,
    ) -> Result<[u8; 32], Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_shared_key(authz, name)?;
            authz.require_key_use(Right::ExportKey, &key, key.primary, &[])?;
            let usable = fetchable_version(authz, &key)?;
            check_export_limit(authz, &key, Export::Plaintext).map(|()| usable)
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<ExportKeys>, usable: UsableVersion| async move {
            let key = self.key_access(permit, deadline).material(&usable).await?;
            let mut pending = PendingResult::with_capacity(1);
            pending.push(Ok(encode(&key, is_traditional)?.expose(crypto::sha256)), None, None, 0);
            Ok(pending)
        };
        self.operations.perform(request, OperationInput::default(), read, compute).await?.remove(0)
    }
}

fn encode(key: &crypto::key::Key, is_traditional: bool) -> Result<SecretBytes, Error> {
    let algorithm = key.algorithm();
    let format = if algorithm.has_public_key() { KeyFormat::Pkcs8 } else { KeyFormat::Raw };
    let encoded = if is_traditional { key.export_traditional() } else { key.export(format) };
    encoded
        .ok_or_else(|| Error::UnsupportedForKey(format!("{algorithm} keys have no such encoding")))
}

/// Whether the caller's permissions and the key's state and settings let them fetch it in plaintext.
pub(super) fn may_fetch(authz: &AuthorizationContext<'_>, key: &Key) -> Result<bool, Error> {
    let scope = Scope::Key(key.namespace.clone(), key.name.clone());
    if key.purpose == Purpose::PublicOnly {
        return Ok(key.state.kind().allows(Operation::ShowPublicKey)
            && authz.is_allowed(Right::ShowPublicKey, &scope)?);
    }
    Ok(is_fetchable(key.state.kind())
        && export_limit(authz, key)? == Export::Plaintext
        && authz.is_allowed(Right::ExportKey, &scope)?)
}

fn is_fetchable(state: State) -> bool {
    matches!(state, State::PreActive | State::Enabled | State::Deactivated | State::Compromised)
}

/// Loads the primary version if its material may be released. Unlike for other operations, that
/// includes a pre-active key and excludes a suspended one, because released material cannot be
/// taken back.
fn fetchable_version(
    authz: &AuthorizationContext<'_>,
    key: &Arc<Key>,
) -> Result<UsableVersion, Error> {
    if !is_fetchable(key.state.kind()) {
        return Err(Error::wrong_key_state(key.state));
    }
    let version = key.primary;
    let stored = load_version(authz, key, key.primary)?;
    let state = state_at(&stored, authz.now());
    authz.expire_at(stored.material_expires_at().filter(|at| *at > authz.now()));
    if !is_fetchable(state) {
        return Err(Error::wrong_version_state(version, state));
    }
    UsableVersion::new(Arc::clone(key), stored)
}

/// Fails unless the key's material may leave the cluster as `needed` describes.
pub(super) fn check_export_limit(
    authz: &AuthorizationContext<'_>,
    key: &Key,
    needed: Export,
) -> Result<(), Error> {
    let limit = export_limit(authz, key)?;
    if limit >= needed {
        return Ok(());
    }
    let message = if limit == Export::None {
        "the key is not extractable"
    } else {
        "the key is sensitive: it can only be fetched wrapped"
    };
    Err(Error::WrongState(message.into()).with_detail(ErrorDetail::ExportLimit(limit)))
}

fn find_wrapping_key(
    authz: &AuthorizationContext<'_>,
    wrapping: &KeyWrapping,
) -> Result<CandidateVersions, Error> {
    let permission = (Right::Wrap, &[][..]);
    let key = load_other_key(authz, &wrapping.key, permission)?;
    // Approvers agree to one recipient, whose key must not be replaced afterwards.
    authz.add_approval_target(&key);
    let candidates = VersionFinder::new(authz).find(
        &key,
        KeyUse::RawWrap,
        VersionSelector::default(),
        permission,
    )?;
    check_encryption(authz, &key, key.primary, &wrapping.cipher).map(|()| candidates)
}

/// Encodes a Key Value structure that holds `material` as its Key Material. This cannot be left to
/// the protocol, which must not see the plaintext.
fn key_value_structure(material: &SecretBytes) -> SecretBytes {
    const KEY_VALUE: [u8; 4] = [0x42, 0x00, 0x45, 0x01];
    const KEY_MATERIAL: [u8; 4] = [0x42, 0x00, 0x43, 0x08];
    let length = |bytes: usize| u32::try_from(bytes).expect("key material is small").to_be_bytes();
    let padded = material.len().next_multiple_of(8);
    let mut encoded = Zeroizing::new(Vec::with_capacity(16 + padded));
    encoded.extend(
        [KEY_VALUE, length(8 + padded), KEY_MATERIAL, length(material.len())].as_flattened(),
    );
    material.expose(|bytes| encoded.extend_from_slice(bytes));
    encoded.resize(16 + padded, 0);
    SecretBytes::from_zeroizing(encoded)
}
