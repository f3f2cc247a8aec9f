//! Detects a device's capabilities when the token is opened, by listing its mechanisms and testing
//! AES-GCM.
//!
//! A device is rejected if it lacks a required mechanism or has a weakness that the operator has
//! not accepted.

use std::collections::BTreeSet;

use cryptoki::context::Pkcs11;
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, ObjectClass};
use cryptoki::session::Session as Raw;
use cryptoki::slot::Slot;

use super::faults::unusable;
use super::profile::{DeviceProfile, Enforcement, IvSource, KekLocation};
use super::templates::{kek, optional};
use super::{cipher, stored_keks};
use crate::error::{HsmError, OpenError};
use crate::fault::Fault;
use crate::weakness::TokenWeakness;

/// The mechanisms that every device must support.
const REQUIRED: [MechanismType; 4] = [
    MechanismType::RSA_PKCS_KEY_PAIR_GEN,
    MechanismType::RSA_PKCS_OAEP,
    MechanismType::ECC_KEY_PAIR_GEN,
    MechanismType::ECDSA,
];

const GCM: [MechanismType; 2] = [MechanismType::AES_KEY_GEN, MechanismType::AES_GCM];

/// Tests the HSM and returns a description of its capabilities. The caller must already be logged
/// in.
pub(super) fn discover(
    context: &Pkcs11,
    slot: Slot,
    accept: BTreeSet<TokenWeakness>,
) -> Result<DeviceProfile, OpenError> {
    let listed = context.get_mechanism_list(slot).map_err(unusable)?;
    let has = |mechanism: &MechanismType| listed.contains(mechanism);
    let missing: Vec<String> =
        REQUIRED.iter().filter(|mechanism| !has(mechanism)).map(ToString::to_string).collect();
    if !missing.is_empty() {
        return Err(OpenError::Unusable { reason: format!("it lacks {}", missing.join(", ")) });
    }
    let padded_wrap = has(&MechanismType::AES_KEY_WRAP_PAD).then_some("0x210A");
    let mut profile = DeviceProfile::untested(describe(context)?, padded_wrap, accept);
    let rsa = context.get_mechanism_info(slot, MechanismType::RSA_PKCS_KEY_PAIR_GEN);
    profile.rsa_bits_max = rsa.ok().and_then(|info| u64::try_from(info.max_key_size()).ok());
    let gcm_problem = if GCM.iter().all(has) {
        test_gcm(context, slot, &mut profile)?
    } else {
        Some("it has no AES-GCM")
    };
    if let Some((weakness, reason)) = weakness(&profile, gcm_problem) {
        let added = profile.add_weakness(weakness, &reason);
        added.map_err(|error| OpenError::Refused(error.to_string()))?;
    }
    Ok(profile)
}

fn describe(context: &Pkcs11) -> Result<String, OpenError> {
    let module = context.get_library_info().map_err(unusable)?;
    Ok(format!(
        "{} {}, PKCS#11 {}",
        module.library_description().trim(),
        module.library_version(),
        module.cryptoki_version()
    ))
}

fn weakness(
    profile: &DeviceProfile,
    gcm_problem: Option<&'static str>,
) -> Option<(TokenWeakness, String)> {
    if let Some(gcm_problem) = gcm_problem {
        return Some((
            TokenWeakness::KekInMemory,
            format!("{gcm_problem}, so the KEK would be in memory"),
        ));
    }
    let reason = match profile.allowed_mechanisms {
        Enforcement::Ignored => {
            "a key for AES-GCM works in ECB: CKA_ALLOWED_MECHANISMS is not enforced"
        }
        Enforcement::Unknown => "it does not know CKA_ALLOWED_MECHANISMS",
        Enforcement::Enforced | Enforcement::Untested => return None,
    };
    Some((TokenWeakness::UnenforcedTemplates, reason.to_owned()))
}

/// The result of testing AES-GCM with one way of supplying the IV.
enum GcmTestResult {
    Fails(String),
    /// The round trip works, but the device reuses an IV, which exposes the plaintexts and the GCM
    /// authentication key.
    RepeatsIv(Enforcement),
    Works(Enforcement),
}

/// Tries AES-GCM with each way of supplying the IV (by this process or by the HSM), and records the
/// first that works in the device profile. If none works, returns a description of the problem.
fn test_gcm(
    context: &Pkcs11,
    slot: Slot,
    profile: &mut DeviceProfile,
) -> Result<Option<&'static str>, OpenError> {
    let mut why = None;
    let mut repeats = None;
    for iv_source in IvSource::CANDIDATES {
        // Use a new session for each test, because a rejected call may leave an operation active.
        let raw = context.open_rw_session_no_drop(slot).map_err(unusable)?;
        let tested = test_ivs(&raw, iv_source);
        let _ = raw.close();
        match tested? {
            GcmTestResult::Works(allowed_mechanisms) => {
                profile.kek_location = KekLocation::Device(iv_source);
                profile.allowed_mechanisms = allowed_mechanisms;
                return Ok(None);
            }
            GcmTestResult::RepeatsIv(allowed_mechanisms) => repeats = Some(allowed_mechanisms),
            GcmTestResult::Fails(error) => why = Some(error),
        }
    }
    let Some(allowed_mechanisms) = repeats else {
        tracing::warn!(?why, "the token lists AES-GCM, but it does not work");
        return Ok(Some("its AES-GCM does not work"));
    };
    let raw = context.open_rw_session_no_drop(slot).map_err(unusable)?;
    let stored = stored_keks::count(&raw, ObjectClass::SECRET_KEY);
    let _ = raw.close();
    if stored.map_err(unusable)? == 0 {
        return Ok(Some("its AES-GCM uses an IV twice"));
    }
    profile.kek_location = KekLocation::Device(IvSource::Repeated);
    profile.allowed_mechanisms = allowed_mechanisms;
    profile
        .flag_for_replacement("its AES-GCM uses an IV twice, so no key is sealed with it any more");
    Ok(None)
}

/// Tests whether an AES-GCM round trip works when the IV is supplied as `iv_source` specifies. Also
/// tests whether the HSM enforces a key's restriction to AES-GCM.
fn test_ivs(raw: &Raw, iv_source: IvSource) -> Result<GcmTestResult, OpenError> {
    let generate = |[template]: [Vec<Attribute>; 1]| {
        let is_limited = template
            .iter()
            .any(|attribute| attribute.attribute_type() == AttributeType::AllowedMechanisms);
        raw.generate_key(&Mechanism::AesKeyGen, &template).map(|key| (key, is_limited))
    };
    let destroy = |(key, _)| drop(raw.destroy_object(key));
    let (key, is_limited) =
        match optional::create_with_fallback([&kek::trial(true)], generate, destroy)
            .map_err(Fault::from)
        {
            Ok(created) => created,
            Err(Fault::Permanent(HsmError::Refused(reason))) => {
                return Ok(GcmTestResult::Fails(reason));
            }
            // These errors mean that the HSM is failing or waiting for an operator. Report them
            // instead of concluding that it lacks AES-GCM.
            Err(fault) => {
                return Err(OpenError::Unusable { reason: fault.into_error().to_string() });
            }
        };
    let plaintext = b"strongroom";
    let aad = b"trial";
    let seal = || cipher::seal(raw, iv_source, key, plaintext, aad);
    let tested = seal().and_then(|sealed| {
        let opened = cipher::open(raw, key, &sealed, aad)?;
        Ok((opened.expose(|opened| opened == plaintext), seal()?.iv != sealed.iv))
    });
    let enforcement = match (is_limited, raw.encrypt(&Mechanism::AesEcb, key, &[0; 16])) {
        (false, _) => Enforcement::Unknown,
        (true, Ok(_)) => Enforcement::Ignored,
        (true, Err(_)) => Enforcement::Enforced,
    };
    let _ = raw.destroy_object(key);
    Ok(match tested {
        Ok((true, true)) => GcmTestResult::Works(enforcement),
        Ok((true, false)) => GcmTestResult::RepeatsIv(enforcement),
        Ok((false, _)) => {
            GcmTestResult::Fails("decryption does not return the original plaintext".to_owned())
        }
        Err(error) => GcmTestResult::Fails(error.to_string()),
    })
}
