//! Linked keys, whose private key stays in a signing token.
//!
//! The wrapped material of a linked version is a random secret, which authenticates its public key. The
//! state also keeps a hash of the public key of every private key that the cluster has had. Linking such
//! a key would escape its policies and its revocation, so that needs the operators' consent.

use model_types::{KeyId, Name, Namespace, Operation, Purpose, Time, Version};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::change::{CreateKey, RotateKey};
use super::lifecycle::{LifecyclePatch, Staging};
use super::state::{Key, KeyTraits, KeyVersion, WrappedMaterial};
use super::{record_keys as at, view};
use crate::machine::details::{Details, text};
use crate::machine::records::{parse, read};
use crate::machine::tables::{self, parse_version_at, record_key};
use crate::machine::{ApplyContext, ApplyError, Change, Receipt, Records, Reject, StateReadError};

/// Where the private key of a linked version is, and what its token said about it when it was linked.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyLink {
    /// The name of the signing token in the nodes' configuration.
    pub token: Name,
    /// The object's `CKA_ID`, which may be empty.
    pub object_id: Vec<u8>,
    pub object_label: String,
    /// The SHA-256 hash of the PKCS#1 public key, or of the uncompressed point.
    pub public_key_hash: [u8; 32],
    pub device_serial: String,
    /// The device's manufacturer and model.
    pub device_model: String,
    pub claims: DeviceClaims,
}

/// What a device reports about a private key, which Strongroom cannot verify. A field is `None` if
/// the device does not report the attribute.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeviceClaims {
    /// `CKA_LOCAL`: the device generated the key.
    pub local: Option<bool>,
    pub sensitive: Option<bool>,
    pub always_sensitive: Option<bool>,
    pub extractable: Option<bool>,
    pub never_extractable: Option<bool>,
}

/// A link to store, with what decides whether its private key may be linked.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NewLink {
    pub link: KeyLink,
    /// Whether the proposer found the private key among the keys from before format 7.
    pub matches_older_key: bool,
    /// When the operators' consent expires, if the proposer has verified one.
    pub consent_expires_at: Option<Time>,
}

/// Creates a linked key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct LinkKey {
    pub key: CreateKey,
    pub life: LifecyclePatch,
    pub link: NewLink,
}

/// Adds a version to a linked key.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct LinkVersion {
    pub rotation: RotateKey,
    /// Whether the primary version stays the same for now.
    pub is_staged: bool,
    pub link: NewLink,
}

impl NewLink {
    pub(crate) fn details(&self) -> Details {
        let KeyLink { token, object_id, object_label, claims, .. } = &self.link;
        vec![
            ("signing_token", text(token)),
            ("object", text(object_label)),
            ("object_id", text(hex::encode(object_id))),
            ("public_key_hash", text(hex::encode(self.link.public_key_hash))),
            ("device_serial", text(&self.link.device_serial)),
            ("device_model", text(&self.link.device_model)),
            ("device_claims.local", claims.local.and_then(text)),
            ("device_claims.sensitive", claims.sensitive.and_then(text)),
            ("device_claims.always_sensitive", claims.always_sensitive.and_then(text)),
            ("device_claims.extractable", claims.extractable.and_then(text)),
            ("device_claims.never_extractable", claims.never_extractable.and_then(text)),
        ]
    }
}

impl Key {
    /// Returns the hash of a version's public key, if the version has a private key that callers use.
    pub fn public_key_hash(&self, stored: &KeyVersion) -> Option<[u8; 32]> {
        let is_private = self.purpose != Purpose::PublicOnly && self.namespace != Namespace::SYSTEM;
        let public = appended_public_key(stored.wrapped.as_ref().filter(|_| is_private)?)?;
        Some(Sha256::digest(public).into())
    }
}

/// Reads the end of the format that `crypto::wrapped` defines: after a header, an IV and a
/// ciphertext, each with its length, comes the public key.
fn appended_public_key(wrapped: &WrappedMaterial) -> Option<&[u8]> {
    const HEADER_BYTES: usize = 24;
    let (iv_bytes, rest) = wrapped.blob.get(HEADER_BYTES..)?.split_first()?;
    let (length, rest) = rest.get(usize::from(*iv_bytes)..)?.split_first_chunk()?;
    rest.get(usize::from(u16::from_be_bytes(*length))..).filter(|public| !public.is_empty())
}

fn link_record(key: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::KEY_LINK, &[&key.0, &version.0.to_be_bytes()])
}

/// The record's value is the expiry of the last consent that linked the key again.
fn hash_record(hash: &[u8; 32]) -> Vec<u8> {
    record_key(tables::PUBLIC_KEY_HASH, &[hash])
}

/// Returns the link of a version. It stays after the version is destroyed.
pub fn key_link(
    records: &dyn Records,
    key: KeyId,
    version: Version,
) -> Result<Option<KeyLink>, StateReadError> {
    read(records, &link_record(key, version))
}

/// A version that is linked and not destroyed.
#[derive(Clone, Debug)]
pub struct LinkedVersion {
    pub key: Key,
    pub version: Version,
    pub link: KeyLink,
}

/// Returns the linked versions of all namespaces that are not destroyed.
pub fn linked_versions(records: &dyn Records) -> Result<Vec<LinkedVersion>, StateReadError> {
    let mut linked = Vec::new();
    for (record, bytes) in records.scan(&[tables::KEY_LINK], None, usize::MAX)? {
        let (id, version) = parse_version_at(&record, 1)?;
        if view::version(records, id, version)?.is_some_and(|stored| stored.wrapped.is_some())
            && let Some(key) = view::key_by_id(records, id)?
        {
            linked.push(LinkedVersion { key, version, link: parse(&record, &bytes)? });
        }
    }
    Ok(linked)
}

impl ApplyContext<'_> {
    pub(super) fn link_key(&mut self, new: &LinkKey) -> Result<Receipt, ApplyError> {
        self.put_link(new.key.id, Version::FIRST, &new.link)?;
        self.create_key_with(&new.key, &new.life)
    }

    pub(super) fn link_version(&mut self, new: &LinkVersion) -> Result<Receipt, ApplyError> {
        let RotateKey { target, from, wrapped } = &new.rotation;
        let mut key = self.load_target_for(target, Operation::Rotate)?;
        if key.latest() != *from {
            return Err(Reject::StaleVersion { current: key.latest() }.into());
        }
        let next = from.next();
        self.put_link(key.id, next, &new.link)?;
        let stored = KeyVersion::new(next, Some(wrapped.clone()), self.now, self.revision);
        if !new.is_staged {
            return self.add_primary_version(key, stored);
        }
        self.add_version(key.id, stored)?;
        self.draft.put(at::staged(key.id, next), &Staging::Waiting);
        key.lifecycle.latest = Some(next);
        self.note_new_version(&mut key, next)?;
        self.save_key_with_receipt(key)
    }

    /// Stores a link. The caller must then add its version.
    pub(crate) fn put_link(
        &mut self,
        key: KeyId,
        version: Version,
        new: &NewLink,
    ) -> Result<(), ApplyError> {
        let hash = &new.link.public_key_hash;
        let last_consent: Option<Time> = read(&self.draft, &hash_record(hash))?;
        let is_known = last_consent.is_some() || new.matches_older_key;
        let consent = new.consent_expires_at.unwrap_or_default();
        // Each consent works once, because the next one must expire later.
        if is_known && consent <= last_consent.unwrap_or_default() {
            let message = format!(
                "the cluster has or once had this private key, so the operators must sign for \
                 linking it: add `--public-key-hash {} --operator-key FILE`",
                hex::encode(hash)
            );
            return Err(Reject::WrongState(message).into());
        }
        self.draft.put(hash_record(hash), &consent);
        self.draft.put(link_record(key, version), &new.link);
        Ok(())
    }

    /// Fails unless a new version has a link exactly if its key is linked. This keeps every other way
    /// to add material away from linked keys.
    pub(crate) fn check_link(&self, key: &Key, version: Version) -> Result<(), ApplyError> {
        let has_link = self.draft.get(&link_record(key.id, version))?.is_some();
        match (key.traits.is_linked(), has_link) {
            (true, true) if key.traits == KeyTraits::LINKED => Ok(()),
            (false, false) => Ok(()),
            (true, _) => Err(Reject::linked_key_rotation().into()),
            (false, true) => Err(Reject::link_to_unlinked_key().into()),
        }
    }

    /// From format 7 on, remembers the private keys that a change has added.
    pub(crate) fn record_public_keys(&mut self, change: &Change) -> Result<(), ApplyError> {
        if !change.adds_material() || !self.has_format_7()? {
            return Ok(());
        }
        let versions = self.draft.changes().range(vec![tables::VERSION]..vec![tables::VERSION + 1]);
        let mut added = Vec::new();
        for (record, bytes) in versions {
            if let Some(bytes) = bytes {
                added.push((parse_version_at(record, 1)?.0, parse(record, bytes)?));
            }
        }
        added.iter().try_for_each(|(key, stored)| self.record_public_key(*key, stored))
    }

    /// From format 7 on, remembers the private key of a version, if it has one.
    pub(crate) fn record_public_key(
        &mut self,
        key: KeyId,
        stored: &KeyVersion,
    ) -> Result<(), ApplyError> {
        if stored.wrapped.as_ref().and_then(appended_public_key).is_some()
            && self.has_format_7()?
            && let Some(key) = view::key_by_id(&self.draft, key)?
            && let Some(hash) = key.public_key_hash(stored)
        {
            self.record_public_key_hash(&hash)?;
        }
        Ok(())
    }

    pub(crate) fn record_public_key_hash(&mut self, hash: &[u8; 32]) -> Result<(), ApplyError> {
        if self.draft.get(&hash_record(hash))?.is_none() {
            self.draft.put(hash_record(hash), &Time::default());
        }
        Ok(())
    }
}
