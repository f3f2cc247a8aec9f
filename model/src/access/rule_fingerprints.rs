//! Fingerprints of the rules in a tombstone list: the records other than credentials and role
//! bindings that give access or restrict it.
//!
//! A fingerprint has the form `KIND:HASH`. Operators keep signed lists of them, so the kinds and the
//! inputs must never change.

use serde::Serialize;
use sha2::{Digest, Sha256};
use trust::encode;

use crate::machine::records::parse;
use crate::machine::{Record, StateReadError, tables};
use crate::{
    AccessState, AcmeBinding, CertificateProfile, NamespaceRecord, NamespaceState, Policy,
    RoleHolder,
};

/// The tables that have rules.
pub(super) const RULE_TABLES: [u8; 21] = [
    tables::SETTINGS,
    tables::AUTHORITY,
    tables::KIT,
    tables::EXPOSURE,
    tables::OPERATORS,
    tables::DEVELOPMENT,
    tables::AUDIT_SETTINGS,
    tables::SINK,
    tables::WITNESS,
    tables::KEY_SETTINGS,
    tables::ACCESS,
    tables::NAMESPACE,
    tables::POLICY,
    tables::MACHINE,
    tables::PROTOCOL_SETTINGS,
    tables::APPROVAL_RULE,
    tables::CERTIFICATE_PROFILE,
    tables::ACME_BINDING,
    tables::BACKUP_BEFORE_USE,
    tables::OPENID_KEY,
    tables::DESTRUCTION_AFTER,
];

/// Returns the fingerprints of a record from one of the [`RULE_TABLES`].
pub(super) fn of_record((key, value): &Record) -> Result<Vec<String>, StateReadError> {
    let only = match key[0] {
        tables::MACHINE => fingerprint("machines", key),
        tables::OPENID_KEY => fingerprint("openid_keys", key),
        tables::KIT => fingerprint("recovery_kits", key),
        tables::EXPOSURE => fingerprint("lost_hsms", key),
        tables::OPERATORS => fingerprint("operators", key),
        tables::SINK => fingerprint("audit_sinks", key),
        tables::WITNESS => fingerprint("witnesses", &(key, value)),
        tables::AUTHORITY => fingerprint("cluster_ca", value),
        tables::APPROVAL_RULE => fingerprint("approval_rules", &(key, value)),
        tables::ACCESS => fingerprint("settings", &parse::<AccessState>(key, value)?.minting),
        tables::SETTINGS
        | tables::DEVELOPMENT
        | tables::AUDIT_SETTINGS
        | tables::KEY_SETTINGS
        | tables::BACKUP_BEFORE_USE
        | tables::DESTRUCTION_AFTER
        | tables::PROTOCOL_SETTINGS => fingerprint("settings", &(key, value)),
        tables::NAMESPACE => match parse::<NamespaceRecord>(key, value)?.state {
            NamespaceState::Active => fingerprint("namespaces", key),
            NamespaceState::Frozen | NamespaceState::Deleted => return Ok(Vec::new()),
        },
        // The id is left out, because the policies of an AWS key policy are numbered by position.
        tables::POLICY => {
            let (scope, _) = crate::policies::parse_policy_record(key)?;
            fingerprint("policies", &(scope, parse::<Policy>(key, value)?.text))
        }
        tables::ACME_BINDING => {
            fingerprint("acme_accounts", &(key, parse::<AcmeBinding>(key, value)?.account))
        }
        tables::CERTIFICATE_PROFILE => {
            let profile: CertificateProfile = parse(key, value)?;
            let requesters = profile.requesters.iter().map(|holder| of_requester(&profile, holder));
            return Ok(requesters
                .chain([of_profile(&profile), of_profile_contents(&profile)])
                .collect());
        }
        _ => return Err(tables::malformed(key)),
    };
    Ok(vec![only])
}

/// Shows that a profile exists.
pub(super) fn of_profile(profile: &CertificateProfile) -> String {
    fingerprint("certificate_profiles", &(profile.key, &profile.name))
}

/// Shows that a profile describes exactly these certificates.
pub(super) fn of_profile_contents(profile: &CertificateProfile) -> String {
    fingerprint("certificate_profiles", &profile_contents(profile))
}

/// Shows that `holder` may request exactly the certificates that the profile describes.
pub(super) fn of_requester(profile: &CertificateProfile, holder: &RoleHolder) -> String {
    fingerprint("certificate_profiles", &(profile_contents(profile), holder))
}

fn profile_contents(profile: &CertificateProfile) -> impl Serialize {
    let CertificateProfile { key, name, names, usages, max_ttl, .. } = profile;
    (key, name, names, usages, max_ttl)
}

pub(super) fn kind(fingerprint: &str) -> &str {
    fingerprint.split_once(':').map_or(fingerprint, |(kind, _)| kind)
}

fn fingerprint(kind: &str, content: &impl Serialize) -> String {
    format!("{kind}:{}", hex::encode(&Sha256::digest(encode(content))[..12]))
}
