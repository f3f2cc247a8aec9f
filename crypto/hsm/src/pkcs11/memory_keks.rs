//! In-memory KEKs for HSMs without AES-GCM. The HSM stores each KEK encrypted to the node's RSA
//! (enrolment) key, and decrypts it into this process's memory.
//!
//! The operator must explicitly accept this mode. The HSM still protects the KEK at rest, and the
//! node's private keys at all times.
//!
//! Nodes that share an HSM token each store their own copy of a KEK, unless they can decrypt
//! another node's copy.

use std::sync::Arc;
use std::time::Instant;

use crypto::SecretBytes;
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};

use super::check_schedule::{CheckSchedule, DeviceCheck};
use super::faults::classify;
use super::objects::TokenObjects;
use super::shares;
use super::templates::diagnosis::name_attribute;
use super::templates::kek as template;
use super::templates::node_key::NodeKeyRole;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::kek::memory_kek::MemoryKek;
use crate::keys::KekId;

pub(super) fn import(
    objects: &TokenObjects,
    node: &str,
    kek: KekId,
    share: &[u8],
    canary: &[u8],
) -> Result<(), Fault> {
    if let Some(existing) = read(objects, kek)? {
        return existing.check(kek, canary);
    }
    let decrypted = open_share(objects, node, kek, share, canary)?;
    let store = || {
        let sealed = template::sealed(kek, node, share.to_vec());
        let works = |[template]: [Vec<Attribute>; 1]| {
            objects.raw().create_object(&template).map(|object| objects.destroy(object)).is_ok()
        };
        let created = objects.raw().create_object(&sealed);
        let created =
            created.map_err(|error| name_attribute(classify(&error), [&sealed], works))?;
        let stored = objects.raw().get_attributes(created, &[AttributeType::Value]);
        if stored.map_err(|error| classify(&error))? != [Attribute::Value(share.to_vec())] {
            objects.destroy_kek(created, kek)?;
            return Err(Fault::Mismatch("a KEK that it had just stored was wrong"));
        }
        Ok(decrypted)
    };
    objects.shared().memory_keks().load(kek, store).map(drop)
}

/// Decrypts a wrapped KEK, and verifies it with its canary.
pub(super) fn open_share(
    objects: &TokenObjects,
    node: &str,
    kek: KekId,
    share: &[u8],
    canary: &[u8],
) -> Result<MemoryKek, Fault> {
    let decrypted = MemoryKek::new(&unseal(objects, node, share)?)?;
    decrypted.check(kek, canary)?;
    Ok(decrypted)
}

/// Returns the cached KEK, loading it from the device if necessary.
pub(super) fn cached(objects: &TokenObjects, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
    objects.shared().memory_keks().get(kek).map_or_else(|| load(objects, kek), Ok)
}

/// Decrypts the KEK with the device and replaces any cached copy.
fn load(objects: &TokenObjects, kek: KekId) -> Result<Arc<MemoryKek>, Fault> {
    let decrypt = || read(objects, kek)?.ok_or(Fault::Missing(HsmError::NoSuchKek(kek)));
    objects.shared().memory_keks().load(kek, decrypt)
}

/// Checks that the device works and still has the KEK, if such a check is due.
pub(super) fn check_device(objects: &TokenObjects, kek: KekId) -> Result<(), Fault> {
    let started = Instant::now();
    let Some(check) = objects.shared().check_schedule().due(started) else { return Ok(()) };
    let checked = match check {
        DeviceCheck::Reload => load(objects, kek).map(drop),
        DeviceCheck::Ping => ping(objects, kek),
    };
    let mut schedule = objects.shared().check_schedule();
    if checked.is_ok() {
        schedule.record_success(check, started, started.elapsed());
    } else {
        *schedule = CheckSchedule::default();
    }
    checked
}

fn ping(objects: &TokenObjects, kek: KekId) -> Result<(), Fault> {
    if find(objects, kek)?.is_empty() {
        return Err(Fault::Missing(HsmError::NoSuchKek(kek)));
    }
    // A module may answer a search without asking the device.
    objects.raw().generate_random_slice(&mut [0; 16]).map_err(|error| classify(&error))
}

/// Finds the encrypted copies of this KEK stored by any node that uses the token.
pub(super) fn find(objects: &TokenObjects, kek: KekId) -> Result<Vec<ObjectHandle>, Fault> {
    for search in template::sealed_searches(kek) {
        let matches = objects.find_all(&search)?;
        if !matches.is_empty() {
            return Ok(matches);
        }
    }
    Ok(Vec::new())
}

pub(super) fn destroy(objects: &TokenObjects, kek: KekId) -> Result<(), Fault> {
    let destroy =
        || find(objects, kek)?.into_iter().try_for_each(|object| objects.destroy_kek(object, kek));
    objects.shared().memory_keks().destroy(kek, destroy)
}

/// Returns the KEK from the first stored copy that this node can decrypt.
fn read(objects: &TokenObjects, kek: KekId) -> Result<Option<MemoryKek>, Fault> {
    for object in find(objects, kek)? {
        match open(objects, object) {
            Ok(decrypted) => return Ok(Some(decrypted)),
            Err(Fault::Permanent(HsmError::BadShare(_))) if open(objects, object).is_ok() => {
                return Err(Fault::Mismatch("it rejected a KEK that it then accepted"));
            }
            Err(Fault::Permanent(HsmError::BadShare(why))) => {
                tracing::debug!(%kek, why, "a share in the token is not for this node");
            }
            Err(fault) => return Err(fault),
        }
    }
    Ok(None)
}

fn open(objects: &TokenObjects, object: ObjectHandle) -> Result<MemoryKek, Fault> {
    let kinds = [AttributeType::Application, AttributeType::Value];
    let matches = objects.raw().get_attributes(object, &kinds).map_err(|error| classify(&error))?;
    let mut owner = None;
    let mut share = Vec::new();
    for attribute in matches {
        if let Attribute::Application(bytes) = attribute {
            owner = String::from_utf8(bytes).ok();
        } else if let Attribute::Value(bytes) = attribute {
            share = bytes;
        }
    }
    let node = unwrapping_node(objects, owner)?;
    let key = unseal(objects, &node, &share)?;
    if !key.ct_eq(&unseal(objects, &node, &share)?) {
        return Err(Fault::Mismatch("it decrypted one KEK twice with different results"));
    }
    Ok(MemoryKek::new(&key)?)
}

/// Returns the name of the node whose RSA key should decrypt a KEK stored in the HSM. This is
/// `owner`, the node that stored the KEK, if it is known and its key is present. Otherwise it is
/// this node.
fn unwrapping_node(objects: &TokenObjects, owner: Option<String>) -> Result<String, Fault> {
    if let Some(owner) = owner
        && objects.find(ObjectClass::PRIVATE_KEY, NodeKeyRole::Enrolment.id(&owner))?.is_some()
    {
        return Ok(owner);
    }
    objects.shared().node().ok_or(Fault::Missing(HsmError::NoIdentity))
}

fn unseal(objects: &TokenObjects, node: &str, share: &[u8]) -> Result<SecretBytes, Fault> {
    let decrypted = shares::open(objects, node, share, |oaep, private, ciphertext| {
        objects.raw().decrypt(oaep, private, ciphertext)
    })?;
    Ok(SecretBytes::from_zeroizing(decrypted.into()))
}
