//! Encodes what a certificate authority issues: certificates and revocation lists (RFC 5280).

use std::net::IpAddr;
use std::ops::Range;

use model_types::{
    Algorithm, CertificateUsage, Family, RevocationReason, Serial, SubjectName, SubjectRules,
};

use super::{
    AUTHORITY_KEY_IDENTIFIER, BASIC_CONSTRAINTS, CERTIFICATE, CRL_SIGN, CertificateFacts,
    DIGITAL_SIGNATURE, KEY_CERT_SIGN, KEY_ENCIPHERMENT, NameConstraints, SUBJECT_ALTERNATIVE_NAME,
    SUBJECT_KEY_IDENTIFIER, Subject, TRUE, ToBeSigned, encode_request, extension,
    key_usage_extension, time,
};
use crate::CryptoError;
use crate::encoding::der::{self, constructed, element, primitive, sequence};
use crate::key::PublicKey;

const CRL_NUMBER: &[u8] = b"\x55\x1d\x14";
const REASON_CODE: &[u8] = b"\x55\x1d\x15";
const CRL_DISTRIBUTION_POINTS: &[u8] = b"\x55\x1d\x1f";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const COMMON_NAME: &[u8] = b"\x55\x04\x03";
const ORGANIZATION: &[u8] = b"\x55\x04\x0a";
const ORGANIZATIONAL_UNIT: &[u8] = b"\x55\x04\x0b";
const SERVER_AUTHENTICATION: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x01";
const CLIENT_AUTHENTICATION: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x02";
const COMMON_NAME_MAX: usize = 64;
const ENUMERATED: u8 = 0x0a;
const UTF8_STRING: u8 = 0x0c;
const BAD_TIME: CryptoError = CryptoError::Malformed("a time after the year 9999");

/// A certificate to sign.
#[derive(Debug)]
pub struct NewCertificate<'a> {
    pub serial: Serial,
    pub key: &'a PublicKey,
    pub holder: Holder<'a>,
    /// `notBefore` and `notAfter` in Unix seconds.
    pub validity: Range<u64>,
    /// The URL of the issuer's CRL. A root certificate has none.
    pub list_url: Option<&'a str>,
}

/// The subject of a certificate: a CA, or a server or client.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    Authority(&'a Subject),
    /// An intermediate whose key is elsewhere. It allows no further CA.
    ConstrainedAuthority(&'a Subject, &'a NameConstraints),
    EndEntity {
        /// It is left out if it is too long for a subject.
        common_name: Option<&'a SubjectName>,
        names: &'a [SubjectName],
        usages: &'a [CertificateUsage],
        /// Gives the organizations and their units.
        rules: &'a SubjectRules,
    },
}

impl Holder<'_> {
    /// The subject in DER.
    pub(super) fn subject(&self) -> Vec<u8> {
        let (common_name, rules) = match *self {
            Self::Authority(subject) | Self::ConstrainedAuthority(subject, _) => {
                return subject.name.clone();
            }
            Self::EndEntity { common_name, rules, .. } => (common_name, rules),
        };
        let common_name = common_name.map(ToString::to_string);
        let common_name = common_name.filter(|name| name.chars().count() <= COMMON_NAME_MAX);
        let attribute = |(oid, value): (&[u8], &String)| {
            let pair = [element(der::OID, &[oid]), element(UTF8_STRING, &[value.as_bytes()])];
            element(der::SET, &[&sequence(&[&pair.concat()])])
        };
        let organizations = rules.organizations.iter().map(|value| (ORGANIZATION, value));
        let units = rules.organizational_units.iter().map(|value| (ORGANIZATIONAL_UNIT, value));
        let all =
            organizations.chain(units).chain(common_name.iter().map(|name| (COMMON_NAME, name)));
        sequence(&[&all.flat_map(attribute).collect::<Vec<_>>()])
    }
}

/// Encodes a certificate for a signer with this algorithm. Without `issuer`, it is self-signed.
pub fn issue(
    algorithm: Algorithm,
    issuer: Option<&CertificateFacts>,
    new: &NewCertificate<'_>,
) -> Result<ToBeSigned, CryptoError> {
    let own_identifier = key_identifier(new.key);
    let subject = new.holder.subject();
    let mut extensions = match new.holder {
        Holder::Authority(_) => authority_extensions(&[]),
        Holder::ConstrainedAuthority(_, constraints) => {
            // The usages keep it from issuing for forms of name that TLS does not use.
            let usages = extended_key_usage(CertificateUsage::ALL);
            [authority_extensions(&der::unsigned(&[0])), usages, constraints.encode()].concat()
        }
        Holder::EndEntity { names, usages, .. } => {
            end_entity_extensions(new.key.algorithm(), subject == sequence(&[]), names, usages)
        }
    };
    extensions.extend(extension(
        SUBJECT_KEY_IDENTIFIER,
        &[],
        &element(der::OCTET_STRING, &[&own_identifier]),
    ));
    extensions.extend(authority_key_identifier(
        &issuer.map_or(own_identifier, CertificateFacts::issuer_identifier),
    ));
    if let Some(url) = new.list_url {
        let full_name = element(constructed(0), &[&element(primitive(6), &[url.as_bytes()])]);
        let point = sequence(&[&element(constructed(0), &[&full_name])]);
        extensions.extend(extension(CRL_DISTRIBUTION_POINTS, &[], &sequence(&[&point])));
    }
    let (from, until) = time(new.validity.start).zip(time(new.validity.end)).ok_or(BAD_TIME)?;
    ToBeSigned::new(algorithm, CERTIFICATE, |identifier| {
        sequence(&[
            &element(constructed(0), &[&der::unsigned(&[2])]),
            &der::unsigned(new.serial.as_bytes()),
            identifier,
            issuer.map_or(&subject, |issuer| &issuer.subject),
            &sequence(&[&from, &until]),
            &subject,
            &new.key.spki(),
            &element(constructed(3), &[&sequence(&[&extensions])]),
        ])
    })
}

/// Encodes the request with which an external CA certifies `key` as an intermediate.
pub fn authority_csr(key: &PublicKey, subject: &Subject) -> Result<ToBeSigned, CryptoError> {
    encode_request(key, subject, &authority_extensions(&[]))
}

/// `path_length` is an INTEGER, or empty for no limit.
fn authority_extensions(path_length: &[u8]) -> Vec<u8> {
    let usage = key_usage_extension(DIGITAL_SIGNATURE | KEY_CERT_SIGN | CRL_SIGN);
    [extension(BASIC_CONSTRAINTS, TRUE, &sequence(&[TRUE, path_length])), usage].concat()
}

fn end_entity_extensions(
    algorithm: Algorithm,
    is_subject_empty: bool,
    names: &[SubjectName],
    usages: &[CertificateUsage],
) -> Vec<u8> {
    let encode_name = |name: &SubjectName| match name {
        SubjectName::Email(address) => element(primitive(1), &[address.as_bytes()]),
        SubjectName::Dns(name) => element(primitive(2), &[name.as_bytes()]),
        SubjectName::Uri(uri) => element(primitive(6), &[uri.as_bytes()]),
        SubjectName::Ip(IpAddr::V4(address)) => element(primitive(7), &[&address.octets()]),
        SubjectName::Ip(IpAddr::V6(address)) => element(primitive(7), &[&address.octets()]),
        SubjectName::Common(_) => Vec::new(),
    };
    let names: Vec<_> = names.iter().flat_map(encode_name).collect();
    let transports_keys =
        algorithm.family() == Family::Rsa && usages.contains(&CertificateUsage::Server);
    let mut extensions = vec![
        extension(BASIC_CONSTRAINTS, TRUE, &sequence(&[])),
        key_usage_extension(DIGITAL_SIGNATURE | if transports_keys { KEY_ENCIPHERMENT } else { 0 }),
        extended_key_usage(usages),
    ];
    if !names.is_empty() {
        // The names must be critical if the subject is empty (RFC 5280, section 4.2.1.6).
        let criticality = if is_subject_empty { TRUE } else { &[] };
        extensions.push(extension(SUBJECT_ALTERNATIVE_NAME, criticality, &sequence(&[&names])));
    }
    extensions.concat()
}

fn extended_key_usage(usages: &[CertificateUsage]) -> Vec<u8> {
    let encode = |usage: &CertificateUsage| match usage {
        CertificateUsage::Server => element(der::OID, &[SERVER_AUTHENTICATION]),
        CertificateUsage::Client => element(der::OID, &[CLIENT_AUTHENTICATION]),
    };
    let purposes: Vec<_> = usages.iter().flat_map(encode).collect();
    extension(EXTENDED_KEY_USAGE, &[], &sequence(&[&purposes]))
}

/// The content of a revocation list. Nodes store only its signature and encode the rest again, so the
/// encoding must never change.
#[derive(Debug)]
pub struct RevocationList<'a> {
    pub issuer: &'a CertificateFacts,
    pub algorithm: Algorithm,
    pub number: u64,
    /// `thisUpdate` and `nextUpdate` in Unix seconds.
    pub validity: Range<u64>,
    /// Each certificate, with the time of its revocation in Unix seconds.
    pub entries: &'a [(Serial, u64, RevocationReason)],
}

impl RevocationList<'_> {
    /// Encodes the `TBSCertList`, which is the part of the CRL that is signed.
    pub fn encode(&self) -> Result<ToBeSigned, CryptoError> {
        let mut entries = Vec::new();
        for &(serial, revoked_at, reason) in self.entries {
            // An unspecified reason is left out (RFC 5280, section 5.3.1).
            let reason = (reason != RevocationReason::Unspecified).then(|| {
                sequence(&[&extension(REASON_CODE, &[], &element(ENUMERATED, &[&[reason.code()]]))])
            });
            let revoked_at = time(revoked_at).ok_or(BAD_TIME)?;
            let serial = der::unsigned(serial.as_bytes());
            entries.extend(sequence(&[&serial, &revoked_at, &reason.unwrap_or_default()]));
        }
        let extensions = sequence(&[
            &authority_key_identifier(&self.issuer.issuer_identifier()),
            &extension(CRL_NUMBER, &[], &der::unsigned(&self.number.to_be_bytes())),
        ]);
        let (this_update, next_update) =
            time(self.validity.start).zip(time(self.validity.end)).ok_or(BAD_TIME)?;
        ToBeSigned::new(self.algorithm, "X509 CRL", |identifier| {
            sequence(&[
                &der::unsigned(&[1]),
                identifier,
                &self.issuer.subject,
                &this_update,
                &next_update,
                &if entries.is_empty() { entries } else { sequence(&[&entries]) },
                &element(constructed(0), &[&extensions]),
            ])
        })
    }
}

/// RFC 7093, section 2, method 1.
fn key_identifier(key: &PublicKey) -> Vec<u8> {
    crate::sha256(key.raw())[..20].to_vec()
}

fn authority_key_identifier(identifier: &[u8]) -> Vec<u8> {
    extension(AUTHORITY_KEY_IDENTIFIER, &[], &sequence(&[&element(primitive(0), &[identifier])]))
}
