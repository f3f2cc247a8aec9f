//! KEKs in the memory of this process, for devices without AES-GCM: the token stores a KEK as a
//! share, sealed by RSA-OAEP to the enrolment key, and the device decrypts it into this process.
//!
//! This mode is refused unless the operator has accepted it by name. The device still protects the
//! KEK at rest, and the node's two keys always.
//!
//! Nodes that share a token each store a share of their own, unless they can open the share of another.

use std::sync::Arc;

use crypto::SecretBytes;
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};

use super::faults::classify;
use super::objects::Objects;
use super::shares;
use super::templates::kek as template;
use super::templates::node_key::Role;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::keys::KekId;
use crate::memory_kek::MemoryKek;

pub(super) fn accept(
    objects: &Objects,
    node: &str,
    kek: KekId,
    share: &[u8],
    canary: &[u8],
) -> Result<(), Fault> {
    if let Some(held) = read(objects, kek)? {
        return held.check(kek, canary);
    }
    let opened = MemoryKek::new(&unseal(objects, node, share)?)?;
    opened.check(kek, canary)?;
    objects
        .raw()
        .create_object(&template::sealed(kek, node, share.to_vec()))
        .map_err(|error| classify(&error))?;
    objects.shared().memory_keks().insert(kek, Arc::new(opened));
    Ok(())
}

/// The KEK in memory; the device decrypts it first if it is not there.
pub(super) fn cached(objects: &Objects, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
    let cached = objects.shared().memory_keks().get(&kek).cloned();
    cached.map_or_else(|| load(objects, kek), Ok)
}

/// Has the device decrypt the KEK, even if it is in memory already.
pub(super) fn load(objects: &Objects, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
    let opened = Arc::new(read(objects, kek)?.ok_or(Fault::Missing(HsmError::NoSuchKek(kek)))?);
    objects.shared().memory_keks().insert(kek, Arc::clone(&opened));
    Ok(opened)
}

/// The shares of this KEK, of all nodes that use the token.
pub(super) fn find(objects: &Objects, kek: KekId) -> Result<Vec<ObjectHandle>, Fault> {
    for search in template::sealed_searches(kek) {
        let found = objects.find_all(&search)?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}

pub(super) fn forget(objects: &Objects, kek: KekId) -> Result<(), Fault> {
    objects.shared().memory_keks().remove(&kek);
    find(objects, kek)?.into_iter().try_for_each(|object| objects.destroy(object))
}

/// Opens the first share that this node can open.
fn read(objects: &Objects, kek: KekId) -> Result<Option<MemoryKek>, Fault> {
    for object in find(objects, kek)? {
        match open(objects, object) {
            Ok(opened) => return Ok(Some(opened)),
            Err(Fault::Final(HsmError::BadShare(why))) => {
                tracing::debug!(%kek, why, "a share in the token is not for this node");
            }
            Err(fault) => return Err(fault),
        }
    }
    Ok(None)
}

fn open(objects: &Objects, object: ObjectHandle) -> Result<MemoryKek, Fault> {
    let kinds = [AttributeType::Application, AttributeType::Value];
    let found = objects.raw().get_attributes(object, &kinds).map_err(|error| classify(&error))?;
    let (mut owner, mut share) = (None, Vec::new());
    for attribute in found {
        if let Attribute::Application(bytes) = attribute {
            owner = String::from_utf8(bytes).ok();
        } else if let Attribute::Value(bytes) = attribute {
            share = bytes;
        }
    }
    Ok(MemoryKek::new(&unseal(objects, &opener(objects, owner)?, &share)?)?)
}

/// The node whose enrolment key opens a share: the one that it names, or this node where the device did not store the
/// name.
fn opener(objects: &Objects, owner: Option<String>) -> Result<String, Fault> {
    if let Some(owner) = owner
        && objects.find(ObjectClass::PRIVATE_KEY, Role::Enrolment.id(&owner))?.is_some()
    {
        return Ok(owner);
    }
    objects.shared().node().ok_or(Fault::Missing(HsmError::NoIdentity))
}

fn unseal(objects: &Objects, node: &str, share: &[u8]) -> Result<SecretBytes, Fault> {
    let opened = shares::open(objects, node, share, |oaep, private, ciphertext| {
        objects.raw().decrypt(oaep, private, ciphertext)
    })?;
    Ok(SecretBytes::from_zeroizing(opened.into()))
}
