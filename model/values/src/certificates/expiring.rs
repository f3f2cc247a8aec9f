//! Finds a CA's current certificates in the audit log, which is the only record of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::{AuditEntry, Time};

/// A certificate as its audit record describes it.
#[derive(Clone, Debug, Eq, PartialEq, Serialize)]
pub struct LoggedCertificate {
    pub serial: String,
    pub names: Vec<String>,
    pub profile: String,
    pub not_after: Time,
    /// The index of the audit record.
    pub leaf: u64,
}

/// For each profile and set of names, the certificate that lasts longest and is not revoked.
#[derive(Debug, Default)]
pub struct CurrentCertificates {
    revoked: BTreeSet<String>,
    by_names: BTreeMap<(String, Vec<String>), LoggedCertificate>,
}

impl CurrentCertificates {
    /// Takes a page of the audit records of the CA's key `key`, newest first. Returns `true` at the
    /// record of the CA's creation, because older records are those of a destroyed CA of that name.
    pub fn add_until_creation(&mut self, key: &str, entries: &[AuditEntry]) -> bool {
        for entry in entries {
            // The record of an intermediate's creation names its parent's key second.
            let is_own = entry.keys.first().is_some_and(|own| own.name.as_deref() == Some(key));
            if is_own && entry.action == "create_ca" && entry.outcome == "done" {
                return true;
            }
            self.add(entry);
        }
        false
    }

    /// Takes one of the audit records of a CA's key. They must come newest first.
    pub fn add(&mut self, entry: &AuditEntry) {
        let detail = |name: &str| entry.details.get(name).cloned();
        let Some(serial) =
            detail("serial").filter(|_| matches!(&*entry.outcome, "released" | "done"))
        else {
            return;
        };
        let intermediate = || {
            let names = format!("{},{}", detail("subject")?, detail("permitted")?);
            Some((names, "external intermediate".to_owned()))
        };
        if entry.action == "revoke_issued" {
            self.revoked.insert(serial);
        } else if let Some((names, profile)) =
            detail("names").zip(detail("profile")).or_else(intermediate)
            && let Some(not_after) = detail("not_after").and_then(|text| text.parse().ok())
            && !self.revoked.contains(&serial)
        {
            let mut names: Vec<_> = names.split(',').map(str::to_owned).collect();
            names.sort_unstable();
            // A host's client certificate does not replace its server certificate.
            let identity = (profile.clone(), names.clone());
            if self.by_names.get(&identity).is_none_or(|newer| newer.not_after < not_after) {
                let certificate =
                    LoggedCertificate { serial, names, profile, not_after, leaf: entry.leaf };
                self.by_names.insert(identity, certificate);
            }
        }
    }

    /// Returns the certificates that expire in this period, in the order of their expiry.
    pub fn expiring(self, period: &std::ops::RangeInclusive<Time>) -> Vec<LoggedCertificate> {
        let mut found: Vec<_> =
            self.by_names.into_values().filter(|found| period.contains(&found.not_after)).collect();
        found.sort_by_key(|found| found.not_after);
        found
    }
}
