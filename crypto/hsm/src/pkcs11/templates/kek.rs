//! Templates of KEKs: while an epoch is made, when a slot has accepted one, and sealed in a device
//! without AES-GCM.

use cryptoki::mechanism::MechanismType;
use cryptoki::object::{Attribute, KeyType, ObjectClass};
use cryptoki::types::Ulong;

use super::object::Storage;
use crate::keys::KekId;
use crate::pkcs11::profile::{DeviceProfile, UnwrapForm};

/// The labels of all KEKs begin with this.
pub(crate) const LABEL: &[u8] = b"strongroom/kek/";

/// The longest label of a data object, in bytes.
const YUBIHSM_LABEL: usize = 40;

/// The id of the keys that are only made to test the device.
pub(crate) const TRIAL: KekId = KekId(*b"strongroom trial");

/// A new KEK while it is wrapped to the recipients: extractable, and gone with the session.
pub(crate) fn made(kek: KekId, profile: &DeviceProfile) -> Vec<Attribute> {
    let mut template = common(kek, profile.limits_mechanisms());
    template.extend([
        Attribute::ValueLen(Ulong::new(32)),
        Attribute::Token(false),
        Attribute::Extractable(true),
        Attribute::Modifiable(false),
        Attribute::Copyable(false),
    ]);
    template
}

/// An accepted KEK. It is a session object first, until it has decrypted the canary.
pub(crate) fn accepted(
    kek: KekId,
    storage: Storage,
    profile: &DeviceProfile,
    form: UnwrapForm,
) -> Vec<Attribute> {
    let mut template = common(kek, profile.limits_mechanisms());
    template.extend([
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        storage.attribute(),
        Attribute::Extractable(false),
    ]);
    if form.value_len {
        template.push(Attribute::ValueLen(Ulong::new(32)));
    }
    if form.modifiable {
        // It must be the last one: SoftHSM refuses any attribute after it.
        template.push(Attribute::Modifiable(false));
    }
    template
}

/// The attributes that the device must report of a KEK before the KEK is used.
pub(crate) fn expected(profile: &DeviceProfile) -> Vec<Attribute> {
    let mut expected = vec![
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
        Attribute::Derive(false),
    ];
    if profile.limits_mechanisms() {
        expected.push(Attribute::AllowedMechanisms(vec![MechanismType::AES_GCM]));
    }
    expected
}

/// A KEK in a device without AES-GCM: a data object with the share, which the enrolment key of
/// `node` decrypts.
///
/// It says nothing of `CKA_PRIVATE`: TPMs have private data objects only, and `YubiHSM` 2 public ones only, which also
/// need a login. The share is a ciphertext.
pub(crate) fn sealed(kek: KekId, node: &str, share: Vec<u8>) -> Vec<Attribute> {
    let mut template = sealed_search(label(kek));
    template.extend([Attribute::Application(node.as_bytes().to_vec()), Attribute::Value(share)]);
    template
}

/// How a share is found: by its label, or by what a `YubiHSM` 2 keeps of it.
pub(crate) fn sealed_searches(kek: KekId) -> [Vec<Attribute>; 2] {
    let label = label(kek);
    [sealed_search(label.clone()), sealed_search(label[..YUBIHSM_LABEL].to_vec())]
}

fn sealed_search(label: Vec<u8>) -> Vec<Attribute> {
    vec![Attribute::Class(ObjectClass::DATA), Attribute::Token(true), Attribute::Label(label)]
}

/// A key that tests AES-GCM on the device; it protects nothing.
pub(crate) fn trial(limited: bool) -> Vec<Attribute> {
    let mut template = common(TRIAL, limited);
    template.extend([
        Attribute::ValueLen(Ulong::new(32)),
        Attribute::Token(false),
        Attribute::Extractable(false),
    ]);
    template
}

fn common(kek: KekId, limited: bool) -> Vec<Attribute> {
    let mut template = vec![
        Attribute::Id(kek.0.to_vec()),
        Attribute::Label(label(kek)),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
        Attribute::Derive(false),
        Attribute::Sign(false),
        Attribute::Verify(false),
    ];
    if limited {
        template.push(Attribute::AllowedMechanisms(vec![MechanismType::AES_GCM]));
    }
    template
}

fn label(kek: KekId) -> Vec<u8> {
    [LABEL, kek.to_string().as_bytes()].concat()
}
