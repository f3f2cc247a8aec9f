//! Checks the certificates that an ACME client received, and that every revocation list (CRL) has
//! the revocations that were acknowledged before it was fetched.

use std::collections::BTreeSet;

use crypto::x509::{CertificateFacts, Chain};

use super::{Check, CheckResult, Violation};
use crate::units::count;

/// What the client has seen of one CA.
#[derive(Debug, Default)]
pub struct Certificates {
    pub issued: Vec<TrackedCertificate>,
    /// Why the client could not use the CA after the faults.
    pub final_error: Option<String>,
    lists: usize,
    violations: BTreeSet<String>,
}

#[derive(Debug)]
pub struct TrackedCertificate {
    /// In hexadecimal, as in the audit log.
    pub serial: String,
    pub der: Vec<u8>,
    pub revocation: Revocation,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Revocation {
    NotRequested,
    /// A request may have taken effect, or may still do so.
    Unknown,
    Acknowledged,
}

impl Certificates {
    /// Records the response to an order for the public key `spki`.
    pub fn observe_chain(&mut self, pem: &str, spki: &[u8]) {
        let verify = || {
            let chain = Chain::parse_pem(pem).ok()?.der;
            let (leaf, issuers) = CertificateFacts::parse(&chain)?;
            let der = &chain[..chain.len() - issuers.len()];
            let (issuer, _) = CertificateFacts::parse(issuers)?;
            (leaf.key == spki && issuer.has_issued(der)).then(|| TrackedCertificate {
                serial: hex::encode(leaf.serial),
                der: der.to_vec(),
                revocation: Revocation::NotRequested,
            })
        };
        match verify() {
            Some(certificate) => self.issued.push(certificate),
            None => self.report("A chain is invalid, or certifies another key.".into()),
        }
    }

    /// Records a CRL in DER.
    pub fn observe_list(&mut self, der: &[u8]) {
        let Ok((_, list)) = x509_parser::parse_x509_crl(der) else {
            return self.report("A CRL is malformed.".into());
        };
        let entries = list.iter_revoked_certificates();
        self.observe_serials(&entries.map(|entry| hex::encode(entry.raw_serial())).collect());
    }

    fn observe_serials(&mut self, listed: &BTreeSet<String>) {
        self.lists += 1;
        for TrackedCertificate { serial, revocation, .. } in &mut self.issued {
            let problem = match (listed.contains(serial), *revocation) {
                (false, Revocation::Acknowledged) => "lacks the revoked certificate",
                (true, Revocation::NotRequested) => "has the valid certificate",
                (true, _) => {
                    *revocation = Revocation::Acknowledged;
                    continue;
                }
                (false, _) => continue,
            };
            self.violations.insert(format!("A CRL {problem} {serial}."));
        }
    }

    fn report(&mut self, message: String) {
        self.violations.insert(message);
    }

    pub fn check(&self) -> CheckResult {
        if let Some(error) = self.final_error.as_ref().filter(|_| self.violations.is_empty()) {
            let reason = format!("the CA could not be used after the faults: {error}");
            return CheckResult::inconclusive(Check::Acme, reason);
        }
        let revoked = self.issued.iter().filter(|one| one.revocation == Revocation::Acknowledged);
        let summary = format!(
            "{} certificates, {} of them revoked, compared with {} CRLs",
            count(self.issued.len()),
            count(revoked.count()),
            count(self.lists)
        );
        let violations = self.violations.iter().cloned().map(Violation::from).collect();
        CheckResult::new(Check::Acme, summary, violations)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, CertifiedIssuer, KeyPair, PublicKeyData};

    use super::Revocation::{Acknowledged, NotRequested, Unknown};
    use super::*;
    use crate::checks::Verdict::{self, Inconclusive, Passed};

    #[test]
    fn each_list_must_agree_with_what_was_acknowledged() {
        for (revocation, is_listed, expected) in [
            (NotRequested, [false, false], Passed),
            (NotRequested, [false, true], Verdict::Violation),
            (Unknown, [false, true], Passed),
            (Unknown, [true, false], Verdict::Violation),
            (Acknowledged, [true, true], Passed),
            (Acknowledged, [false, true], Verdict::Violation),
        ] {
            let issued = vec![TrackedCertificate { serial: "1".into(), der: vec![], revocation }];
            let mut certificates = Certificates { issued, ..Certificates::default() };
            for is_listed in is_listed {
                certificates.observe_serials(&is_listed.then(|| "1".into()).into_iter().collect());
            }
            assert_eq!(certificates.check().verdict, expected, "{revocation:?}, {is_listed:?}");
        }
    }

    #[test]
    fn a_chain_must_certify_the_ordered_key() {
        let new_key = || KeyPair::generate().unwrap();
        let new_ca =
            || CertifiedIssuer::self_signed(CertificateParams::default(), new_key()).unwrap();
        let ca = new_ca();
        let key = new_key();
        let leaf = CertificateParams::default().signed_by(&key, &ca).unwrap().pem();
        for (issuer, ordered, expected) in [
            (&ca, &key, Passed),
            (&ca, &new_key(), Verdict::Violation),
            (&new_ca(), &key, Verdict::Violation),
        ] {
            let mut certificates = Certificates::default();
            let chain = format!("{leaf}{}", issuer.pem());
            certificates.observe_chain(&chain, &ordered.subject_public_key_info());
            assert_eq!(certificates.check().verdict, expected);
        }
    }

    #[test]
    fn a_ca_that_does_not_recover_is_inconclusive() {
        let certificates = Certificates { final_error: Some("503".into()), ..Default::default() };
        assert_eq!(certificates.check().verdict, Inconclusive);
    }
}
