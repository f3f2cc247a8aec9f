//! Examines a PKCS#11 token for `strongroom hsm probe`: its keys, speed, session limit and
//! capabilities.
//!
//! Any test keys are temporary session objects, and are destroyed afterwards.

use std::time::{Duration, Instant};

use crypto::kek_wrap::OaepHash;
use cryptoki::mechanism::Mechanism;

use super::faults::classify;
use super::objects::TokenObjects;
use super::profile::{DeviceProfile, Enforcement, IvSource, KekLocation};
use super::templates::kek;
use super::templates::node_key::NodeKeyRole;
use super::templates::object::ObjectLifetime;
use super::token::Pkcs11Token;
use super::{cipher, node_keys, softhsm};
use crate::contract::Hsm;
use crate::error::HsmError;
use crate::fault::Fault;
use crate::probe::report::Finding;

const ROUNDS: u32 = 200;
/// A token whose unwrap takes longer than this is reported as slow, because every key cache miss
/// pays that latency.
const SLOW_THRESHOLD: Duration = Duration::from_millis(20);

pub(crate) fn probe(token: &Pkcs11Token, node: &str, workers: usize) -> Vec<Finding> {
    let mut findings = vec![Finding::good("login", "succeeded on the first attempt")];
    match examine_keys(token, node) {
        Ok(details) => findings.extend(details),
        Err(fault) => {
            findings.push(Finding::bad("keys of the node", fault.into_error().to_string()));
        }
    }
    // The other checks create only session objects, which a read-only token directory allows.
    let info = token.info();
    if info.model.contains("SoftHSM")
        && let Some(problem) = softhsm::write_problem(&info.serial)
    {
        findings.push(Finding::bad("storage", problem));
    }
    findings.extend(describe(&token.shared().profile()));
    findings.push(count_sessions(token, workers));
    findings
}

fn examine_keys(token: &Pkcs11Token, node: &str) -> Result<Vec<Finding>, Fault> {
    let mut session = token.open_session()?;
    let (_call, objects) = session.objects()?;
    let mut findings = vec![examine_node_keys(objects, node)?];
    findings.push(Finding::good(
        "KEKs of epochs",
        format!("{} stored in the token", node_keys::count_keks(objects)?),
    ));
    if let KekLocation::Device(iv_source) = objects.shared().kek_location()
        && iv_source != IvSource::Repeated
    {
        findings.push(measure(objects, iv_source)?);
    }
    Ok(findings)
}

/// Tests whether the HSM enforces key attributes. Uses the node's RSA key for unwrapping KEKs, or a
/// temporary key if the node has none yet.
fn examine_node_keys(objects: &TokenObjects, node: &str) -> Result<Finding, Fault> {
    let check_name = "keys of the node";
    let has = |role| objects.private_key(role, node).is_ok();
    let present = [NodeKeyRole::Enrolment, NodeKeyRole::Identity].map(has);
    if present == [true, true] {
        for role in [NodeKeyRole::Enrolment, NodeKeyRole::Identity] {
            node_keys::check(objects, role, node)?;
        }
        let spki = node_keys::public_keys(objects, node)?.enrolment_spki;
        let private = objects.private_key(NodeKeyRole::Enrolment, node)?;
        node_keys::check_enforcement(objects, private, &spki)?;
        let details = format!("the keys of {node:?} are present and have safe attributes");
        return Ok(Finding::good(check_name, details));
    }
    let (public, private) =
        match node_keys::create_enrolment(objects, node, ObjectLifetime::Session) {
            // The HSM refused to create a temporary RSA key. HSMs without AES-GCM may support only
            // persistent keys, so leave the security tests to the node's first startup, which
            // creates such a key.
            Err(Fault::Permanent(HsmError::Refused(_)))
                if objects.shared().kek_location() == KekLocation::Memory
                    && node_keys::check_size(objects).is_ok() =>
            {
                let details =
                    format!("{node:?} has no keys yet: first startup generates and tests them");
                return Ok(Finding::good(check_name, details));
            }
            created => created?,
        };
    let checked = node_keys::rsa_spki(objects, public)
        .and_then(|spki| node_keys::check_enforcement(objects, private, &spki));
    for key in [public, private] {
        let _ = objects.raw().destroy_object(key);
    }
    checked?;
    Ok(if present == [false, false] {
        Finding::good(
            check_name,
            format!("{node:?} has no keys yet: they are generated at first startup"),
        )
    } else {
        Finding::bad(
            check_name,
            format!("{node:?} has one of its two keys: the token lost the other"),
        )
    })
}

/// Measures the average time to unwrap a key, using sequential calls.
fn measure(objects: &TokenObjects, iv_source: IvSource) -> Result<Finding, Fault> {
    let raw = objects.raw();
    let fault = |error| classify(&error);
    let template = kek::trial(objects.profile().limits_mechanisms());
    let key = raw.generate_key(&Mechanism::AesKeyGen, &template).map_err(fault)?;
    let timed = (|| {
        let sealed = cipher::seal(raw, iv_source, key, &[7; 32], b"trial")?;
        let start = Instant::now();
        for round in 1..=ROUNDS {
            drop(cipher::open(raw, key, &sealed, b"trial")?);
            if start.elapsed() > SLOW_THRESHOLD * ROUNDS {
                return Ok(start.elapsed() / round);
            }
        }
        Ok(start.elapsed() / ROUNDS)
    })();
    let _ = raw.destroy_object(key);
    let average: Duration = timed.map_err(fault)?;
    let details = format!("{average:.1?} to unwrap a key, one call at a time");
    Ok(if average > SLOW_THRESHOLD {
        Finding::weak("speed", details)
    } else {
        Finding::good("speed", details)
    })
}

/// Checks that the HSM allows one session per worker thread, by opening that many sessions and
/// closing them again.
fn count_sessions(token: &Pkcs11Token, workers: usize) -> Finding {
    let check_name = "sessions";
    let _call = token.login().library().call();
    let mut open = Vec::new();
    let rejection = loop {
        if open.len() == workers {
            break None;
        }
        match token.login().open_session() {
            Ok(raw) => open.push(raw),
            Err(fault) => break Some(fault.into_error()),
        }
    };
    let got = open.len();
    for raw in open {
        let _ = raw.close();
    }
    match rejection {
        None => Finding::good(check_name, format!("{workers} for workers, plus one for the login")),
        Some(reason) if got == 0 => Finding::bad(
            check_name,
            format!("it allows only one session, and two are needed: {reason}"),
        ),
        Some(reason) => Finding::weak(
            check_name,
            format!("it allows {got} of {workers}, so fewer workers will run: {reason}"),
        ),
    }
}

fn describe(profile: &DeviceProfile) -> Vec<Finding> {
    let kek = match profile.kek_location {
        KekLocation::Device(IvSource::Host) => {
            "AES-256-GCM, with host-supplied IVs from the token's RNG (suite 1)"
        }
        KekLocation::Device(IvSource::Written) => {
            "AES-256-GCM, with 12-byte IVs generated by the token (suite 2)"
        }
        KekLocation::Device(IvSource::Appended | IvSource::Omitted) => {
            "AES-256-GCM, with 16-byte IVs generated by the token (suite 2)"
        }
        KekLocation::Device(IvSource::Repeated) => {
            "AES-256-GCM for decryption only: it uses an IV twice"
        }
        KekLocation::Memory => "no AES-GCM: the KEK is stored encrypted and used in node memory",
    };
    let oaep = match profile.oaep {
        OaepHash::Sha256 => Finding::good("RSA-OAEP", "with SHA-256"),
        OaepHash::Sha1 => {
            Finding::weak("RSA-OAEP", "with SHA-1 only, which policy scanners object to")
        }
    };
    let wrapping = if profile.kek_location == KekLocation::Device(IvSource::Repeated) {
        Finding::weak("wrapping", kek)
    } else {
        Finding::good("wrapping", kek)
    };
    let mut findings = vec![wrapping, oaep];
    if profile.kek_location != KekLocation::Memory {
        let mechanisms = describe_enforcement(profile.allowed_mechanisms);
        findings.push(Finding::good("CKA_ALLOWED_MECHANISMS", mechanisms));
        let template = describe_enforcement(profile.unwrap_template);
        findings.push(Finding::good("CKA_UNWRAP_TEMPLATE", template));
        findings.push(describe_unwrap_attributes(profile));
    }
    if let Some(number) = profile.padded_wrap {
        let details = format!("available as mechanism {number}, but not used");
        findings.push(Finding::good("AES key wrap with padding", details));
    }
    findings
}

fn describe_enforcement(enforcement: Enforcement) -> &'static str {
    match enforcement {
        Enforcement::Untested => "not tried",
        Enforcement::Enforced => "enforced",
        Enforcement::Ignored => "ignored",
        Enforcement::Unknown => "not known",
    }
}

fn describe_unwrap_attributes(profile: &DeviceProfile) -> Finding {
    let unwrap_attributes = profile.unwrap;
    let attributes = [
        ("CKA_MODIFIABLE", unwrap_attributes.modifiable),
        ("CKA_VALUE_LEN", unwrap_attributes.value_len),
    ];
    let attributes: Vec<_> =
        attributes.iter().filter(|(_, is_set)| *is_set).map(|(name, _)| *name).collect();
    let details = if attributes.is_empty() {
        "neither CKA_MODIFIABLE nor CKA_VALUE_LEN".to_owned()
    } else {
        attributes.join(", ")
    };
    Finding::good("said when unwrapping", details)
}
