//! Detects a device's capabilities when the token is opened, by listing its mechanisms and testing
//! AES-GCM.
//!
//! A device is rejected if it lacks a required mechanism or has a weakness that the operator has
//! not accepted.

use std::collections::BTreeSet;
use std::time::Duration;

use cryptoki::context::Pkcs11;
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, ObjectClass};
use cryptoki::session::Session as Raw;
use cryptoki::slot::Slot;

use super::faults::{ATTEMPTS, is_outage, retry_ambiguous, unusable};
use super::objects::destroy_temporary;
use super::profile::{DeviceProfile, Enforcement, IvSource, KekLocation};
use super::templates::{kek, optional};
use super::{cipher, messages, stored_keks};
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

const GCM_RETRY_DELAY: Duration = Duration::from_millis(250);

/// Tests the HSM and returns a description of its capabilities. The caller must already be logged
/// in.
pub(super) fn discover(
    context: &Pkcs11,
    slot: Slot,
    model: &str,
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
        Some("it has no AES-GCM".to_owned())
    };
    // NSS ignores the attribute on a session key, and answers it with `CKR_GENERAL_ERROR` on a stored
    // key. That code alone must not weaken a template.
    if model.starts_with("NSS ") && profile.allowed_mechanisms == Enforcement::Ignored {
        profile.allowed_mechanisms = Enforcement::Unknown;
    }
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
    gcm_problem: Option<String>,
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
    /// The device failed, which says nothing about its AES-GCM.
    Outage(String),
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
) -> Result<Option<String>, OpenError> {
    // Using the KEK in memory is a permanent choice, because the enrolment key must then decrypt.
    let is_in_memory =
        || in_session(context, slot, |raw| stored_keks::are_used_in_memory(raw).map_err(unusable));
    let mut why = None;
    let mut outage = None;
    let mut repeats = None;
    for attempt in 1..=ATTEMPTS {
        for iv_source in IvSource::CANDIDATES {
            // Earlier releases did not try this call, and may have chosen memory instead.
            if iv_source == IvSource::HostMessage && (repeats.is_some() || is_in_memory()?) {
                continue;
            }
            match in_session(context, slot, |raw| test_ivs(raw, iv_source, profile))? {
                GcmTestResult::Works(allowed_mechanisms) => {
                    profile.kek_location = KekLocation::Device(iv_source);
                    profile.allowed_mechanisms = allowed_mechanisms;
                    return Ok(None);
                }
                GcmTestResult::RepeatsIv(allowed_mechanisms) => repeats = Some(allowed_mechanisms),
                GcmTestResult::Fails(reason) => why = why.or(Some(reason)),
                GcmTestResult::Outage(reason) => outage = Some(reason),
            }
        }
        if attempt == ATTEMPTS || repeats.is_some() || is_in_memory()? {
            break;
        }
        std::thread::sleep(GCM_RETRY_DELAY);
    }
    let Some(allowed_mechanisms) = repeats else {
        if let Some(reason) = &outage
            && !is_in_memory()?
        {
            return Err(OpenError::Unusable { reason: reason.clone() });
        }
        let why = outage.or(why).unwrap_or_default();
        return Ok(Some(format!("its AES-GCM does not work ({why})")));
    };
    let count = |raw: &Raw| stored_keks::count(raw, ObjectClass::SECRET_KEY).map_err(unusable);
    if in_session(context, slot, count)? == 0 {
        return Ok(Some("its AES-GCM uses an IV twice".to_owned()));
    }
    profile.kek_location = KekLocation::Device(IvSource::Repeated);
    profile.allowed_mechanisms = allowed_mechanisms;
    profile
        .flag_for_replacement("its AES-GCM uses an IV twice, so no key is sealed with it any more");
    Ok(None)
}

/// Runs a test in a new session, because a rejected call may leave an operation active.
fn in_session<T>(
    context: &Pkcs11,
    slot: Slot,
    test: impl FnOnce(&Raw) -> Result<T, OpenError>,
) -> Result<T, OpenError> {
    let raw = context.open_rw_session_no_drop(slot).map_err(unusable)?;
    let result = test(&raw);
    let _ = raw.close();
    result
}

/// Tests whether an AES-GCM round trip works when the IV is supplied as `iv_source` specifies. Also
/// tests whether the HSM enforces a key's restriction to AES-GCM.
fn test_ivs(
    raw: &Raw,
    iv_source: IvSource,
    profile: &mut DeviceProfile,
) -> Result<GcmTestResult, OpenError> {
    let generate = |[template]: [Vec<Attribute>; 1]| {
        let is_limited = template
            .iter()
            .any(|attribute| attribute.attribute_type() == AttributeType::AllowedMechanisms);
        raw.generate_key(&Mechanism::AesKeyGen, &template).map(|key| (key, is_limited))
    };
    let destroy = |(key, _)| drop(destroy_temporary(raw, key));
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
    let local = raw.get_attributes(key, &[AttributeType::Local]);
    profile.marks_local_keys = !matches!(local.as_deref(), Ok([Attribute::Local(false)]));
    // A device that cannot even do this is failing, whichever code it returns.
    if let Err(error) = retry_ambiguous(|| raw.generate_random_slice(&mut [0; 16])) {
        return Ok(GcmTestResult::Outage(messages::describe(&error)));
    }
    let plaintext = b"strongroom";
    let aad = b"trial";
    let seal = || cipher::seal(raw, iv_source, key, plaintext, aad);
    let tested = seal().and_then(|sealed| {
        let opened = cipher::open(raw, key, &sealed, aad)?;
        Ok((opened.expose(|opened| opened == plaintext), seal()?.iv != sealed.iv))
    });
    let misuse = retry_ambiguous(|| raw.encrypt(&Mechanism::AesEcb, key, &[0; 16]));
    let enforcement = match (is_limited, misuse) {
        (false, _) => Enforcement::Unknown,
        (true, Ok(_)) => Enforcement::Ignored,
        (true, Err(_)) => Enforcement::Enforced,
    };
    let _ = destroy_temporary(raw, key);
    Ok(match tested {
        Ok((true, true)) => GcmTestResult::Works(enforcement),
        Ok((true, false)) => GcmTestResult::RepeatsIv(enforcement),
        Ok((false, _)) => {
            GcmTestResult::Fails("decryption does not return the original plaintext".to_owned())
        }
        Err(error) if is_outage(&error) => GcmTestResult::Outage(messages::describe(&error)),
        Err(error) => GcmTestResult::Fails(messages::describe(&error)),
    })
}
