//! Creates and validates a node's two key pairs in the HSM: the enrolment key, which unwraps KEKs,
//! and the identity key, which signs.

use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::faults::{classify, is_stale};
use super::objects::TokenObjects;
use super::templates::node_key::{self, NodeKeyRole};
use super::templates::object;
use super::templates::optional;
use super::{enforcement, stored_keks};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::keys::NodeKeys;
use crate::spki;

const ROLES: [NodeKeyRole; 2] = [NodeKeyRole::Enrolment, NodeKeyRole::Identity];

/// Finds or creates the node's key pairs in the HSM. If the HSM fails the security checks, any keys
/// just created are deleted, because they would keep their weak attributes even after the HSM is
/// fixed.
pub(super) fn find_or_create(objects: &TokenObjects, name: &str) -> Result<NodeKeys, Fault> {
    let is_new = objects.find(ObjectClass::PRIVATE_KEY, NodeKeyRole::Enrolment.id(name))?.is_none();
    let keys = find_or_create_each(objects, name);
    if is_new && matches!(keys, Err(Fault::Permanent(HsmError::Refused(_)))) {
        for role in ROLES {
            for class in [ObjectClass::PRIVATE_KEY, ObjectClass::PUBLIC_KEY] {
                let found = objects.find_all(&object::search(class, role.id(name)))?;
                found.into_iter().try_for_each(|key| objects.destroy(key))?;
            }
        }
    }
    keys
}

fn find_or_create_each(objects: &TokenObjects, name: &str) -> Result<NodeKeys, Fault> {
    for role in ROLES {
        if objects.find(ObjectClass::PRIVATE_KEY, role.id(name))?.is_none() {
            create(objects, role, name)?;
        }
        check(objects, role, name)?;
    }
    let keys = public_keys(objects, name)?;
    let private = objects.private_key(NodeKeyRole::Enrolment, name)?;
    check_enforcement(objects, private, &keys.enrolment_spki)?;
    Ok(keys)
}

fn create(objects: &TokenObjects, role: NodeKeyRole, name: &str) -> Result<(), Fault> {
    let profile = objects.profile();
    match role {
        NodeKeyRole::Enrolment => {
            check_size(objects)?;
            let public = node_key::enrolment_public(name, &profile);
            let private = node_key::enrolment_private(name, &profile);
            generate(objects.raw(), &Mechanism::RsaPkcsKeyPairGen, &public, &private).map(drop)
        }
        NodeKeyRole::Identity => {
            let public = node_key::identity_public(name, &profile);
            let private = node_key::identity_private(name);
            generate(objects.raw(), &Mechanism::EccKeyPairGen, &public, &private).map(drop)
        }
    }
}

/// Checks that the device can generate large enough RSA keys.
fn check_size(objects: &TokenObjects) -> Result<(), Fault> {
    if let Some(bits @ 1024..node_key::RSA_BITS) = objects.profile().rsa_bits_max {
        return Err(Fault::Permanent(HsmError::Refused(format!(
            "it makes RSA keys of {bits} bits at most, and {} are needed",
            node_key::RSA_BITS
        ))));
    }
    Ok(())
}

fn generate(
    raw: &Raw,
    mechanism: &Mechanism<'_>,
    public: &[Attribute],
    private: &[Attribute],
) -> Result<(ObjectHandle, ObjectHandle), Fault> {
    let generate = |[public, private]: [Vec<Attribute>; 2]| {
        raw.generate_key_pair(mechanism, &public, &private)
    };
    optional::create([public, private], generate, |(public, private)| {
        for key in [public, private] {
            let _ = raw.destroy_object(key);
        }
    })
}

/// Checks that a private key has the required attributes.
pub(super) fn check(objects: &TokenObjects, role: NodeKeyRole, name: &str) -> Result<(), Fault> {
    let key_name = match role {
        NodeKeyRole::Enrolment => "the enrolment key",
        NodeKeyRole::Identity => "the identity key",
    };
    let expected = role.expected(&objects.profile());
    objects.check_attributes(objects.private_key(role, name)?, key_name, &expected)
}

/// Tests which key attributes the device enforces, and stores the results in its profile.
pub(super) fn check_enforcement(
    objects: &TokenObjects,
    private: ObjectHandle,
    enrolment_spki: &[u8],
) -> Result<(), Fault> {
    let mut profile = objects.profile();
    let is_in_use = count_keks(objects)? > 0;
    enforcement::check(objects.raw(), &mut profile, enrolment_spki, private, is_in_use)?;
    *objects.shared().profile() = profile;
    Ok(())
}

/// Finds the other cluster nodes that keep their keys in this HSM token, and records their names in
/// the device profile.
pub(super) fn record_other_nodes(objects: &TokenObjects, name: &str) -> Result<(), Fault> {
    let private = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Token(true)];
    let mut other_nodes = Vec::new();
    for key in objects.find_all(&private)? {
        let label = objects.raw().get_attributes(key, &[AttributeType::Label]);
        // A probe may have removed its key since the search.
        if label.as_ref().is_err_and(is_stale) {
            continue;
        }
        if let [Attribute::Label(label)] = &label.map_err(|error| classify(&error))?[..] {
            other_nodes.extend(
                NodeKeyRole::Enrolment.node_name_from_label(label).filter(|other| other != name),
            );
        }
    }
    other_nodes.sort();
    let mut profile = objects.shared().profile();
    if profile.other_nodes != other_nodes {
        tracing::warn!(nodes = ?other_nodes, "other nodes also use this token: if it fails, they all fail together");
        profile.other_nodes = other_nodes;
    }
    Ok(())
}

/// How many KEKs the token holds.
pub(super) fn count_keks(objects: &TokenObjects) -> Result<usize, Fault> {
    let class = objects.shared().kek_location().class();
    stored_keks::count(objects.raw(), class).map_err(|error| classify(&error))
}

/// Reads the node's public keys twice, because every KEK is wrapped to the enrolment key.
pub(super) fn public_keys(objects: &TokenObjects, name: &str) -> Result<NodeKeys, Fault> {
    match (read_public_keys(objects, name), read_public_keys(objects, name)) {
        (Ok(first), Ok(second)) if first == second => Ok(first),
        (Err(fault), Err(_)) => Err(fault),
        (Err(fault), _) | (_, Err(fault)) if !matches!(fault, Fault::Permanent(_)) => Err(fault),
        _ => {
            Err(Fault::Mismatch("it returned the node's public keys twice with different results"))
        }
    }
}

fn read_public_keys(objects: &TokenObjects, name: &str) -> Result<NodeKeys, Fault> {
    let public = |role: NodeKeyRole| {
        objects.find(ObjectClass::PUBLIC_KEY, role.id(name))?.ok_or_else(missing_public_key)
    };
    let enrolment_spki = rsa_spki(objects, public(NodeKeyRole::Enrolment)?)?;
    let identity =
        objects.raw().get_attributes(public(NodeKeyRole::Identity)?, &[AttributeType::EcPoint]);
    let identity_spki = match &identity.map_err(|error| classify(&error))?[..] {
        [Attribute::EcPoint(point)] => spki::p256(point).ok_or_else(missing_public_key)?,
        _ => return Err(missing_public_key()),
    };
    spki::rsa_parts(&enrolment_spki)?;
    Ok(NodeKeys { enrolment_spki, identity_spki })
}

fn rsa_spki(objects: &TokenObjects, public: ObjectHandle) -> Result<Vec<u8>, Fault> {
    let kinds = [AttributeType::Modulus, AttributeType::PublicExponent];
    let matches = objects.raw().get_attributes(public, &kinds);
    let mut modulus = None;
    let mut exponent = None;
    for attribute in matches.map_err(|error| classify(&error))? {
        if let Attribute::Modulus(bytes) = attribute {
            modulus = Some(bytes);
        } else if let Attribute::PublicExponent(bytes) = attribute {
            exponent = Some(bytes);
        }
    }
    let (modulus, exponent) = modulus.zip(exponent).ok_or_else(missing_public_key)?;
    Ok(spki::rsa(&modulus, &exponent))
}

fn missing_public_key() -> Fault {
    Fault::Permanent(HsmError::Refused("a key pair has no public key".to_owned()))
}
