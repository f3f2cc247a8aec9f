//! Encodes and signs what a certificate authority issues: certificates and revocation lists (RFC 5280).

use std::net::IpAddr;
use std::ops::Range;

use model_types::{Algorithm, CertificateUsage, Family, RevocationReason, Serial, SubjectName};

use super::{
    AUTHORITY_KEY_IDENTIFIER, BASIC_CONSTRAINTS, CRL_SIGN, CertificateFacts, DIGITAL_SIGNATURE,
    KEY_CERT_SIGN, KEY_ENCIPHERMENT, SUBJECT_ALTERNATIVE_NAME, SUBJECT_KEY_IDENTIFIER, Signer,
    Subject, TRUE, extension, key_usage_extension, sign_request, signature_of, time,
};
use crate::CryptoError;
use crate::encoding::der::{self, constructed, element, primitive, sequence};
use crate::key::{Key, PublicKey};

const CRL_NUMBER: &[u8] = b"\x55\x1d\x14";
const REASON_CODE: &[u8] = b"\x55\x1d\x15";
const CRL_DISTRIBUTION_POINTS: &[u8] = b"\x55\x1d\x1f";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const COMMON_NAME: &[u8] = b"\x55\x04\x03";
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
    /// The common name is the subject, unless it is too long for that.
    EndEntity {
        common_name: Option<&'a SubjectName>,
        names: &'a [SubjectName],
        usages: &'a [CertificateUsage],
    },
}

/// Returns the certificate in DER. Without `issuer`, it is self-signed.
pub fn issue(
    key: &Key,
    issuer: Option<&CertificateFacts>,
    new: &NewCertificate<'_>,
) -> Result<Vec<u8>, CryptoError> {
    let signer = Signer::for_key(key)?;
    let own_identifier = key_identifier(new.key);
    let (subject, mut extensions) = match new.holder {
        Holder::Authority(subject) => (subject.name.clone(), authority_extensions()),
        Holder::EndEntity { common_name, names, usages } => {
            end_entity(new.key.algorithm(), common_name, names, usages)
        }
    };
    extensions.extend(extension(
        SUBJECT_KEY_IDENTIFIER,
        &[],
        &element(der::OCTET_STRING, &[&own_identifier]),
    ));
    extensions.extend(authority_key_identifier(&issuer.map_or(own_identifier, issuer_identifier)));
    if let Some(url) = new.list_url {
        let full_name = element(constructed(0), &[&element(primitive(6), &[url.as_bytes()])]);
        let point = sequence(&[&element(constructed(0), &[&full_name])]);
        extensions.extend(extension(CRL_DISTRIBUTION_POINTS, &[], &sequence(&[&point])));
    }
    let (from, until) = time(new.validity.start).zip(time(new.validity.end)).ok_or(BAD_TIME)?;
    signer.sign(&sequence(&[
        &element(constructed(0), &[&der::unsigned(&[2])]),
        &der::unsigned(new.serial.as_bytes()),
        &signer.identifier,
        issuer.map_or(&subject, |issuer| &issuer.subject),
        &sequence(&[&from, &until]),
        &subject,
        &new.key.spki(),
        &element(constructed(3), &[&sequence(&[&extensions])]),
    ]))
}

/// Creates the request, in PEM, with which an external CA certifies `key` as an intermediate.
pub fn authority_csr(key: &Key, subject: &Subject) -> Result<String, CryptoError> {
    sign_request(key, subject, &authority_extensions())
}

fn authority_extensions() -> Vec<u8> {
    let usage = key_usage_extension(DIGITAL_SIGNATURE | KEY_CERT_SIGN | CRL_SIGN);
    [extension(BASIC_CONSTRAINTS, TRUE, &sequence(&[TRUE])), usage].concat()
}

/// Returns the subject and the extensions.
fn end_entity(
    algorithm: Algorithm,
    common_name: Option<&SubjectName>,
    names: &[SubjectName],
    usages: &[CertificateUsage],
) -> (Vec<u8>, Vec<u8>) {
    let common_name =
        common_name.map(ToString::to_string).filter(|name| name.len() <= COMMON_NAME_MAX);
    let attribute = common_name.as_ref().map(|name| {
        let pair = [element(der::OID, &[COMMON_NAME]), element(UTF8_STRING, &[name.as_bytes()])];
        element(der::SET, &[&sequence(&[&pair.concat()])])
    });
    let encode_name = |name: &SubjectName| match name {
        SubjectName::Dns(name) => element(primitive(2), &[name.as_bytes()]),
        SubjectName::Uri(uri) => element(primitive(6), &[uri.as_bytes()]),
        SubjectName::Ip(IpAddr::V4(address)) => element(primitive(7), &[&address.octets()]),
        SubjectName::Ip(IpAddr::V6(address)) => element(primitive(7), &[&address.octets()]),
    };
    let encode_usage = |usage: &CertificateUsage| match usage {
        CertificateUsage::Server => element(der::OID, &[SERVER_AUTHENTICATION]),
        CertificateUsage::Client => element(der::OID, &[CLIENT_AUTHENTICATION]),
    };
    let names: Vec<_> = names.iter().flat_map(encode_name).collect();
    let purposes: Vec<_> = usages.iter().flat_map(encode_usage).collect();
    let transports_keys =
        algorithm.family() == Family::Rsa && usages.contains(&CertificateUsage::Server);
    // The names must be critical if the subject is empty (RFC 5280, section 4.2.1.6).
    let names_criticality = if common_name.is_none() { TRUE } else { &[] };
    let extensions = [
        extension(BASIC_CONSTRAINTS, TRUE, &sequence(&[])),
        key_usage_extension(DIGITAL_SIGNATURE | if transports_keys { KEY_ENCIPHERMENT } else { 0 }),
        extension(EXTENDED_KEY_USAGE, &[], &sequence(&[&purposes])),
        extension(SUBJECT_ALTERNATIVE_NAME, names_criticality, &sequence(&[&names])),
    ];
    (sequence(&[&attribute.unwrap_or_default()]), extensions.concat())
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
    pub fn encode(&self) -> Result<Vec<u8>, CryptoError> {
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
            &authority_key_identifier(&issuer_identifier(self.issuer)),
            &extension(CRL_NUMBER, &[], &der::unsigned(&self.number.to_be_bytes())),
        ]);
        Ok(sequence(&[
            &der::unsigned(&[1]),
            &signature_identifier(self.algorithm)?,
            &self.issuer.subject,
            &time(self.validity.start).ok_or(BAD_TIME)?,
            &time(self.validity.end).ok_or(BAD_TIME)?,
            &if entries.is_empty() { entries } else { sequence(&[&entries]) },
            &element(constructed(0), &[&extensions]),
        ]))
    }

    /// Signs what [`Self::encode`] returned.
    pub fn sign(key: &Key, encoded: &[u8]) -> Result<Vec<u8>, CryptoError> {
        Signer::for_key(key)?.signature(encoded)
    }

    /// Returns the complete list in DER.
    pub fn assemble(
        algorithm: Algorithm,
        encoded: &[u8],
        signature: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        Ok(sequence(&[encoded, &signature_identifier(algorithm)?, &der::bit_string(signature)]))
    }
}

fn signature_identifier(algorithm: Algorithm) -> Result<Vec<u8>, CryptoError> {
    let unsupported = CryptoError::Unsupported { algorithm, operation: "sign" };
    Ok(sequence(&[&signature_of(algorithm).ok_or(unsupported)?.1]))
}

/// RFC 7093, section 2, method 1.
fn key_identifier(key: &PublicKey) -> Vec<u8> {
    crate::sha256(key.raw())[..20].to_vec()
}

/// An external CA may have chosen another identifier for our key than we would.
fn issuer_identifier(issuer: &CertificateFacts) -> Vec<u8> {
    issuer.key_identifier.clone().unwrap_or_else(|| crate::sha256(&issuer.key)[..20].to_vec())
}

fn authority_key_identifier(identifier: &[u8]) -> Vec<u8> {
    extension(AUTHORITY_KEY_IDENTIFIER, &[], &sequence(&[&element(primitive(0), &[identifier])]))
}
