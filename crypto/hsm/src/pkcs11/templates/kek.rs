//! Attribute templates for KEKs: newly generated, imported, and stored encrypted on a device
//! without AES-GCM.

use cryptoki::mechanism::MechanismType;
use cryptoki::object::{Attribute, KeyType, ObjectClass};
use cryptoki::types::Ulong;

use super::object::ObjectLifetime;
use crate::keys::KekId;
use crate::pkcs11::profile::{DeviceProfile, UnwrapAttributes};
use crate::probe::scratch::ScratchNames;

/// The labels of all KEKs begin with this.
pub(crate) const LABEL_PREFIX: &[u8] = b"strongroom/kek/";

/// The maximum length of a data object's label on a `YubiHSM` 2, in bytes.
const YUBIHSM_MAX_LABEL_LEN: usize = 40;

/// The id of the keys that are only made to test the device.
pub(crate) const TEST_KEK_ID: KekId = KekId(*b"strongroom trial");

/// The template of a newly generated KEK: a session object that is extractable, so that it can be
/// wrapped to the recipients.
pub(crate) fn generated(kek: KekId, profile: &DeviceProfile) -> Vec<Attribute> {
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

/// The template of an imported KEK. The KEK is first imported as a session object and verified, and
/// only then stored.
pub(crate) fn imported(
    kek: KekId,
    lifetime: ObjectLifetime,
    profile: &DeviceProfile,
    unwrap_attributes: UnwrapAttributes,
) -> Vec<Attribute> {
    let mut template = common(kek, profile.limits_mechanisms());
    template.extend([
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        lifetime.attribute(),
        Attribute::Extractable(false),
    ]);
    if unwrap_attributes.value_len {
        template.push(Attribute::ValueLen(Ulong::new(32)));
    }
    if unwrap_attributes.modifiable {
        // `CKA_MODIFIABLE` must come last, because SoftHSM rejects any attribute after it.
        template.push(Attribute::Modifiable(false));
    }
    template
}

/// The attributes that the device must report for a KEK before it is used.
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

/// The template of the data object that stores a KEK, encrypted to `node`'s RSA key, on an HSM
/// without AES-GCM.
///
/// `CKA_PRIVATE` is left to the HSM's default: TPMs support only private data objects, and
/// `YubiHSM` 2 only public ones, which still need a login. Either is safe, because the value is
/// encrypted.
pub(crate) fn sealed(kek: KekId, node: &str, share: Vec<u8>) -> Vec<Attribute> {
    let mut template = sealed_search(label(kek));
    template.extend([Attribute::Application(node.as_bytes().to_vec()), Attribute::Value(share)]);
    template
}

/// The search templates for a stored KEK: its full label, and the truncated label that a `YubiHSM`
/// 2 keeps.
pub(crate) fn sealed_searches(kek: KekId) -> [Vec<Attribute>; 2] {
    let label = label(kek);
    [sealed_search(label.clone()), sealed_search(label[..YUBIHSM_MAX_LABEL_LEN].to_vec())]
}

fn sealed_search(label: Vec<u8>) -> Vec<Attribute> {
    vec![Attribute::Class(ObjectClass::DATA), Attribute::Token(true), Attribute::Label(label)]
}

/// The template of a throwaway key for testing AES-GCM.
pub(crate) fn trial(limited: bool) -> Vec<Attribute> {
    let mut template = common(TEST_KEK_ID, limited);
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

pub(crate) fn label(kek: KekId) -> Vec<u8> {
    if let Some(names) = ScratchNames::of_kek(kek) {
        // This is as long as a real label, because some devices truncate labels.
        return format!("{}/kek-{:-<13}", names.node(), kek.0[15]).into_bytes();
    }
    [LABEL_PREFIX, kek.to_string().as_bytes()].concat()
}
