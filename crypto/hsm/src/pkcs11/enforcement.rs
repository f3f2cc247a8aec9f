//! Tests whether the HSM enforces key attributes, by attempting the attacks that they should
//! prevent.
//!
//! The attacks try to extract throwaway keys by misusing the node's enrolment key, the RSA key that
//! unwraps KEKs. The same tests detect which OAEP hash and attributes the HSM requires to unwrap a
//! KEK.

use crypto::SecretBytes;
use crypto::kek_wrap::{OaepHash, wrap_with};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::cipher::oaep;
use super::faults::{classify, is_attribute_error, retry_ambiguous};
use super::objects::destroy_temporary;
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
        KekLocation::Memory => check_oaep_decryption(raw, profile, enrolment_spki, private),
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
        let result = find_unwrap_parameters(raw, profile, enrolment_spki, private, key);
        destroy_temporary(raw, key).map_err(fault)?;
        result?
    };
    let rewrapped = wrap_to(raw, profile.oaep, enrolment_spki, unwrapped);
    let protected = check_protected(raw, unwrapped);
    destroy_temporary(raw, unwrapped).map_err(fault)?;
    protected?;
    if rewrapped.is_ok() {
        profile.add_weakness(
            TokenWeakness::UnenforcedTemplates,
            "it wraps a key that is not extractable",
        )?;
    }

    let oaep = oaep(profile.oaep);
    if retry_ambiguous(|| raw.decrypt(&oaep, private, &ciphertext)).is_ok() {
        let reason = "its enrolment key decrypts, which was forbidden";
        profile.add_weakness(TokenWeakness::UnenforcedTemplates, reason)?;
    }
    if let Ok(leaked) =
        retry_ambiguous(|| raw.unwrap_key(&oaep, private, &ciphertext, &attack::readable()))
    {
        let _ = destroy_temporary(raw, leaked);
        profile.unwrap_template = Enforcement::Ignored;
        let reason = "its enrolment key unwraps to readable keys: no CKA_UNWRAP_TEMPLATE";
        profile.add_weakness(TokenWeakness::UnenforcedTemplates, reason)?;
    } else {
        profile.unwrap_template = Enforcement::Enforced;
    }
    Ok(())
}

/// Rejects a token that makes every unwrapped key readable, before it receives a real KEK.
fn check_protected(raw: &Raw, unwrapped: ObjectHandle) -> Result<(), Fault> {
    for exposing in [Attribute::Sensitive(false), Attribute::Extractable(true)] {
        let kind = exposing.attribute_type();
        let reported = retry_ambiguous(|| raw.get_attributes(unwrapped, &[kind]));
        if reported.is_ok_and(|reported| reported.contains(&exposing)) {
            let reason = format!("its C_UnwrapKey overrides {kind}, which would expose the KEK");
            return Err(Fault::Permanent(HsmError::Refused(reason)));
        }
    }
    Ok(())
}

/// Tests whether an attacker could unwrap a KEK into a key that is unreadable but can be exported
/// by wrapping it again. Many HSMs always refuse to create readable keys, but stop this attack only
/// if they enforce `CKA_UNWRAP_TEMPLATE`.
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
    destroy_temporary(raw, key).map_err(fault)?;
    let template = attack::exportable();
    let ciphertext = ciphertext?;
    let unwrap = || raw.unwrap_key(&oaep(profile.oaep), private, &ciphertext, &template);
    let Ok(leaked) = retry_ambiguous(unwrap) else {
        return Ok(());
    };
    // Some devices create the key but override the requested attributes, so read them back.
    let extractable = retry_ambiguous(|| raw.get_attributes(leaked, &[AttributeType::Extractable]));
    let leaks = extractable.is_ok_and(|result| result == [Attribute::Extractable(true)]);
    destroy_temporary(raw, leaked).map_err(fault)?;
    if leaks {
        profile.unwrap_template = Enforcement::Ignored;
        let reason =
            "its enrolment key unwraps to keys that can be wrapped again: no CKA_UNWRAP_TEMPLATE";
        profile.add_weakness_or_warn(TokenWeakness::UnenforcedTemplates, reason, is_in_use)?;
    }
    Ok(())
}

/// Checks that the attributes of the node's RSA unwrapping (enrolment) key cannot be changed.
/// Otherwise an attacker could enable decryption on it and read wrapped KEKs.
fn check_immutable(
    raw: &Raw,
    profile: &mut DeviceProfile,
    private: ObjectHandle,
    is_in_use: bool,
) -> Result<(), Fault> {
    let modifiable = retry_ambiguous(|| raw.get_attributes(private, &[AttributeType::Modifiable]));
    if modifiable.is_ok_and(|result| result == [Attribute::Modifiable(true)]) {
        let reason = "its enrolment key can be changed later: it refuses CKA_MODIFIABLE = false";
        profile.add_weakness_or_warn(TokenWeakness::UnenforcedTemplates, reason, is_in_use)?;
    }
    Ok(())
}

/// Finds an OAEP hash and key attributes with which the HSM can unwrap keys, and records them in
/// the device profile. Returns the test `key` wrapped to the node's RSA key, and the handle of its
/// unwrapped copy.
fn find_unwrap_parameters(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
    key: ObjectHandle,
) -> Result<(Vec<u8>, ObjectHandle), Fault> {
    let mut last_fault = None;
    for hash in HASHES {
        let ciphertext = match wrap_to(raw, hash, enrolment_spki, key) {
            Ok(ciphertext) => ciphertext,
            Err(fault) => {
                last_fault = Some(fault);
                continue;
            }
        };
        let unwrap = |attributes| {
            let template =
                kek::imported(kek::TEST_KEK_ID, ObjectLifetime::Session, profile, attributes);
            retry_ambiguous(|| raw.unwrap_key(&oaep(hash), private, &ciphertext, &template))
        };
        match strictest_unwrap(raw, unwrap) {
            Ok((attributes, unwrapped)) => {
                profile.oaep = hash;
                profile.unwrap = attributes;
                return Ok((ciphertext, unwrapped));
            }
            Err(error) => last_fault = Some(classify(&error)),
        }
    }
    Err(last_fault.expect("at least one hash was tried"))
}

/// Returns the strictest attributes with which `unwrap` works, and the key that it created.
fn strictest_unwrap(
    raw: &Raw,
    unwrap: impl Fn(UnwrapAttributes) -> Result<ObjectHandle, Error>,
) -> Result<(UnwrapAttributes, ObjectHandle), Error> {
    let attempt = |attributes| unwrap(attributes).map(|key| (attributes, key));
    let [strictest, others @ ..] = UnwrapAttributes::ALL;
    let mut found = attempt(strictest);
    for attributes in others {
        // Keep the first error, unless it only says that the device wants other attributes.
        found = found.or_else(|first| {
            attempt(attributes)
                .map_err(|next| if is_attribute_error(&first) { next } else { first })
        });
    }
    let (attributes, key) = found?;
    if attributes.modifiable {
        return Ok((attributes, key));
    }
    // The failures may have been transient. `CKA_MODIFIABLE` is omitted only if it fails again,
    // between two calls that work without it.
    destroy_temporary(raw, key)?;
    attempt(UnwrapAttributes { modifiable: true, ..attributes }).or_else(|_| attempt(attributes))
}

fn check_oaep_decryption(
    raw: &Raw,
    profile: &mut DeviceProfile,
    enrolment_spki: &[u8],
    private: ObjectHandle,
) -> Result<(), Fault> {
    let failed = |reason: String| Fault::Permanent(HsmError::Device(reason));
    let key = SecretBytes::random(32).map_err(|error| failed(error.to_string()))?;
    let mut last_fault = None;
    for hash in HASHES {
        let share =
            wrap_with(hash, enrolment_spki, &key).map_err(|error| failed(error.to_string()))?;
        match retry_ambiguous(|| raw.decrypt(&oaep(hash), private, &share[1..])) {
            Ok(plaintext) => {
                let plaintext = SecretBytes::from_zeroizing(plaintext.into());
                if plaintext.ct_eq(&key) {
                    profile.oaep = hash;
                    return Ok(());
                }
                last_fault =
                    Some(failed("RSA-OAEP decryption returned a wrong plaintext".to_owned()));
            }
            Err(error) => last_fault = Some(classify(&error)),
        }
    }
    Err(last_fault.expect("at least one hash was tried"))
}
