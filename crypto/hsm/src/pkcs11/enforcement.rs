//! Tests whether the device enforces key attributes, by attempting the attacks that they should
//! prevent.
//!
//! The attacks use the node's enrolment key on throwaway keys. The same tests detect which OAEP
//! hash and attributes the device requires to unwrap a KEK.

use crypto::SecretBytes;
use crypto::share::{OaepHash, wrap_with};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::cipher::oaep;
use super::faults::classify;
use super::profile::{DeviceProfile, Enforcement, KekLocation, UnwrapAttributes};
use super::shares::wrap_to;
use super::templates::object::ObjectLifetime;
use super::templates::{attack, kek};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::weakness::TokenWeakness;

/// The OAEP hashes to try, in order of preference.
const HASHES: [OaepHash; 2] = [OaepHash::Sha256, OaepHash::Sha1];

pub(super) fn check(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
    is_in_use: bool,
) -> Result<(), Fault> {
    match profile.kek_location {
        KekLocation::Device(_) => {
            check_unwrapping(raw, profile, enrolment_spki, private)?;
            check_exporting(raw, profile, enrolment_spki, private, is_in_use)?;
            check_immutable(raw, profile, private, is_in_use)
        }
        KekLocation::Memory => check_unsealing(raw, profile, enrolment_spki, private),
    }
}

fn check_unwrapping(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
) -> Result<(), Fault> {
    let fault = |error: Error| classify(&error);
    let key = raw.generate_key(&Mechanism::AesKeyGen, &attack::throwaway()).map_err(fault)?;
    let (ciphertext, unwrapped) = {
        let found = find_form(raw, profile, enrolment_spki, private, key);
        raw.destroy_object(key).map_err(fault)?;
        found?
    };
    let onward = wrap_to(raw, profile.oaep, enrolment_spki, unwrapped);
    raw.destroy_object(unwrapped).map_err(fault)?;
    if onward.is_ok() {
        profile.add_weakness(
            TokenWeakness::UnenforcedTemplates,
            "it wraps a key that is not extractable",
        )?;
    }

    let oaep = oaep(profile.oaep);
    if raw.decrypt(&oaep, private, &ciphertext).is_ok() {
        let what = "its enrolment key decrypts, which was forbidden";
        profile.add_weakness(TokenWeakness::UnenforcedTemplates, what)?;
    }
    if let Ok(leaked) = raw.unwrap_key(&oaep, private, &ciphertext, &attack::readable()) {
        let _ = raw.destroy_object(leaked);
        profile.unwrap_template = Enforcement::Ignored;
        let what = "its enrolment key unwraps to readable keys: no CKA_UNWRAP_TEMPLATE";
        profile.add_weakness(TokenWeakness::UnenforcedTemplates, what)?;
    } else {
        profile.unwrap_template = Enforcement::Enforced;
    }
    Ok(())
}

/// Tests whether the enrolment key can unwrap to a sensitive but extractable key. Many devices
/// reject readable keys in any case, but only `CKA_UNWRAP_TEMPLATE` stops this variant.
fn check_exporting(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
    is_in_use: bool,
) -> Result<(), Fault> {
    let fault = |error: Error| classify(&error);
    let key = raw.generate_key(&Mechanism::AesKeyGen, &attack::throwaway()).map_err(fault)?;
    let ciphertext = wrap_to(raw, profile.oaep, enrolment_spki, key);
    raw.destroy_object(key).map_err(fault)?;
    let template = attack::exportable();
    let Ok(leaked) = raw.unwrap_key(&oaep(profile.oaep), private, &ciphertext?, &template) else {
        return Ok(());
    };
    // Some devices create the key but override the requested attributes, so read them back.
    let extractable = raw.get_attributes(leaked, &[AttributeType::Extractable]);
    let leaks = extractable.is_ok_and(|found| found == [Attribute::Extractable(true)]);
    raw.destroy_object(leaked).map_err(fault)?;
    if leaks {
        profile.unwrap_template = Enforcement::Ignored;
        let what =
            "its enrolment key unwraps to keys that can be wrapped again: no CKA_UNWRAP_TEMPLATE";
        profile.add_weakness_or_warn(TokenWeakness::UnenforcedTemplates, what, is_in_use)?;
    }
    Ok(())
}

/// Checks that the enrolment key is not modifiable. Otherwise an attacker could enable decryption
/// on it and read wrapped KEKs.
fn check_immutable(
    raw: &Raw,
    profile: &mut DeviceProfile,
    private: ObjectHandle,
    is_in_use: bool,
) -> Result<(), Fault> {
    let modifiable = raw.get_attributes(private, &[AttributeType::Modifiable]);
    if modifiable.is_ok_and(|found| found == [Attribute::Modifiable(true)]) {
        let what = "its enrolment key can be changed later: it refuses CKA_MODIFIABLE = false";
        profile.add_weakness_or_warn(TokenWeakness::UnenforcedTemplates, what, is_in_use)?;
    }
    Ok(())
}

/// Finds an OAEP hash and unwrap attributes that the device accepts, and records them in the
/// profile. Returns `key` wrapped to the enrolment key, and the handle of its unwrapped copy.
fn find_form(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
    key: ObjectHandle,
) -> Result<(Vec<u8>, ObjectHandle), Fault> {
    let mut last = None;
    for hash in HASHES {
        let ciphertext = match wrap_to(raw, hash, enrolment_spki, key) {
            Ok(ciphertext) => ciphertext,
            Err(fault) => {
                last = Some(fault);
                continue;
            }
        };
        for form in UnwrapAttributes::ALL {
            let template = kek::imported(kek::TRIAL, ObjectLifetime::Session, profile, form);
            match raw.unwrap_key(&oaep(hash), private, &ciphertext, &template) {
                Ok(unwrapped) => {
                    (profile.oaep, profile.unwrap) = (hash, form);
                    return Ok((ciphertext, unwrapped));
                }
                Err(error) => last = Some(classify(&error)),
            }
        }
    }
    Err(last.expect("at least one hash was tried"))
}

fn check_unsealing(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
) -> Result<(), Fault> {
    let failed = |what: String| Fault::Permanent(HsmError::Device(what));
    let key = SecretBytes::random(32).map_err(|error| failed(error.to_string()))?;
    let mut last = None;
    for hash in HASHES {
        let share =
            wrap_with(hash, enrolment_spki, &key).map_err(|error| failed(error.to_string()))?;
        match raw.decrypt(&oaep(hash), private, &share[1..]) {
            Ok(opened) => {
                let opened = SecretBytes::from_zeroizing(opened.into());
                if opened.ct_eq(&key) {
                    profile.oaep = hash;
                    return Ok(());
                }
                last = Some(failed("RSA-OAEP decryption returned a wrong plaintext".to_owned()));
            }
            Err(error) => last = Some(classify(&error)),
        }
    }
    Err(last.expect("at least one hash was tried"))
}
