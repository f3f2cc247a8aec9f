//! Certificate requests (RFC 2986), certificates and revocation lists (RFC 5280), and caller-supplied
//! chains.
//!
//! This module makes no trust decisions. [`Chain`] does not check signatures, order or dates.

mod alternative;
mod chain;
mod constraints;
mod error;
mod facts;
mod issue;
mod request;
mod subject;
#[cfg(test)]
mod tests;
mod to_be_signed;

use std::ops::Range;

use model_types::{Algorithm, Family, Purpose, Scheme};
use x509_parser::time::ASN1Time;

pub use self::chain::Chain;
pub use self::constraints::{IssuerLimits, NameConstraints};
pub use self::error::X509Error;
pub use self::facts::CertificateFacts;
pub use self::issue::{Holder, NewCertificate, RevocationList, authority_csr, issue};
pub use self::request::{
    CertificateRequest, RequestError, RequestedName, certifiable_key, is_certifiable, request_pem,
};
pub use self::subject::Subject;
pub use self::to_be_signed::ToBeSigned;
use crate::encoding::der::{self, constructed, element, sequence};
use crate::key::{PublicKey, identifier};
use crate::{CryptoError, encoding::pem};

const CERTIFICATE: &str = "CERTIFICATE";
const TRUE: &[u8] = &[der::BOOLEAN, 1, 0xff];

/// The PKCS#9 `extensionRequest` OID, 1.2.840.113549.1.9.14.
const EXTENSION_REQUEST: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x0e";
// The OIDs of X.509 extensions, under 2.5.29.
const SUBJECT_KEY_IDENTIFIER: &[u8] = b"\x55\x1d\x0e";
const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
const SUBJECT_ALTERNATIVE_NAME: &[u8] = b"\x55\x1d\x11";
const BASIC_CONSTRAINTS: &[u8] = b"\x55\x1d\x13";
const AUTHORITY_KEY_IDENTIFIER: &[u8] = b"\x55\x1d\x23";

// Bits of `KeyUsage` (RFC 5280, 4.2.1.3).
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_ENCIPHERMENT: u8 = 0x20;
const DATA_ENCIPHERMENT: u8 = 0x10;
const KEY_CERT_SIGN: u8 = 0x04;
const CRL_SIGN: u8 = 0x02;

/// The DER content of the X.509 `AlgorithmIdentifier` for each signature scheme (RFC 4055, RFC
/// 5758). Ed25519 and ML-DSA are not listed, because their signatures use the same identifier as
/// their keys.
const SIGNATURES: [(Scheme, &[u8]); 4] = [
    (Scheme::RsaPkcs1Sha256, b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\x00"),
    (Scheme::EcdsaSha256, b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"),
    (Scheme::EcdsaSha384, b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"),
    (Scheme::EcdsaSha512, b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x04"),
];

/// Creates a certificate signing request for `key`, in PEM.
pub fn csr(
    key: &PublicKey,
    purpose: Purpose,
    subject: &Subject,
) -> Result<ToBeSigned, CryptoError> {
    // Request the `KeyUsage` extension only for a key that both signs and encrypts, because a CA
    // cannot tell from the public key that it is also used for encryption.
    let usage = (purpose == Purpose::SignAndEncrypt).then(|| key_usage(purpose, false));
    let extensions: Vec<u8> =
        usage.into_iter().chain(alternative_names(subject)).flatten().collect();
    encode_request(key, subject, &extensions)
}

/// Encodes a certificate in PEM.
pub fn certificate_pem(der: &[u8]) -> String {
    pem::encode(CERTIFICATE, der)
}

/// Encodes a revocation list in PEM.
pub fn revocation_list_pem(der: &[u8]) -> String {
    pem::encode("X509 CRL", der)
}

fn encode_request(
    key: &PublicKey,
    subject: &Subject,
    extensions: &[u8],
) -> Result<ToBeSigned, CryptoError> {
    let requested = (!extensions.is_empty()).then(|| {
        let extensions = element(der::SET, &[&sequence(&[extensions])]);
        sequence(&[&element(der::OID, &[EXTENSION_REQUEST]), &extensions])
    });
    let request = sequence(&[
        &der::unsigned(&[0]),
        &subject.name,
        &key.spki(),
        &element(constructed(0), &[&requested.unwrap_or_default()]),
    ]);
    ToBeSigned::new(key.algorithm(), "CERTIFICATE REQUEST", |_| request)
}

/// Creates a self-signed PEM certificate with a random serial number. `valid` gives `notBefore` and
/// `notAfter` in Unix seconds.
pub fn self_signed(
    public: &PublicKey,
    purpose: Purpose,
    subject: &Subject,
    valid: Range<u64>,
    is_ca: bool,
) -> Result<ToBeSigned, CryptoError> {
    let (from, until) = time(valid.start)
        .zip(time(valid.end))
        .filter(|_| !valid.is_empty())
        .ok_or(CryptoError::Malformed("a validity that is empty or ends after the year 9999"))?;
    let mut serial = [0; 16];
    crate::random(&mut serial)?;
    // Make the serial number positive, non-zero and exactly 16 bytes long in DER.
    serial[0] = (serial[0] & 0x7f) | 0x40;

    let constraints = if is_ca { TRUE } else { &[] };
    // Derive the key identifier as in RFC 7093, section 2, method 1.
    let key_id = &crate::sha256(public.raw())[..20];
    let extensions = sequence(&[
        &extension(BASIC_CONSTRAINTS, TRUE, &sequence(&[constraints])),
        &key_usage(purpose, is_ca),
        &extension(SUBJECT_KEY_IDENTIFIER, &[], &element(der::OCTET_STRING, &[key_id])),
        // The authority key identifier is optional when self-signed, but strict validators require
        // it on every end-entity certificate.
        &extension(
            AUTHORITY_KEY_IDENTIFIER,
            &[],
            &sequence(&[&element(der::primitive(0), &[key_id])]),
        ),
        &alternative_names(subject).unwrap_or_default(),
    ]);
    ToBeSigned::new(public.algorithm(), CERTIFICATE, |identifier| {
        sequence(&[
            &element(constructed(0), &[&der::unsigned(&[2])]),
            &der::unsigned(&serial),
            identifier,
            &subject.name,
            &sequence(&[&from, &until]),
            &subject.name,
            &public.spki(),
            &element(constructed(3), &[&extensions]),
        ])
    })
}

fn signature_of(algorithm: Algorithm) -> Option<(Scheme, Vec<u8>)> {
    // Use PKCS#1 v1.5 for RSA, because more certificate verifiers support it than PSS.
    let scheme = if algorithm.family() == Family::Rsa {
        Scheme::RsaPkcs1Sha256
    } else {
        *algorithm.signing_schemes().first()?
    };
    match SIGNATURES.iter().find(|(known, _)| *known == scheme) {
        Some((_, content)) => Some((scheme, content.to_vec())),
        None => Some((scheme, identifier(algorithm)?)),
    }
}

fn key_usage(purpose: Purpose, is_ca: bool) -> Vec<u8> {
    let mut bits = DIGITAL_SIGNATURE;
    if purpose == Purpose::SignAndEncrypt {
        bits |= KEY_ENCIPHERMENT | DATA_ENCIPHERMENT;
    }
    if is_ca {
        bits |= KEY_CERT_SIGN | CRL_SIGN;
    }
    key_usage_extension(bits)
}

fn key_usage_extension(bits: u8) -> Vec<u8> {
    // DER requires the trailing zero bits of the `KeyUsage` BIT STRING to be declared as unused.
    let unused = u8::try_from(bits.trailing_zeros()).expect("a byte has 8 bits");
    extension(KEY_USAGE, TRUE, &element(der::BIT_STRING, &[&[unused, bits]]))
}

fn alternative_names(subject: &Subject) -> Option<Vec<u8>> {
    let names = Some(&subject.alternatives).filter(|names| !names.is_empty())?;
    Some(extension(SUBJECT_ALTERNATIVE_NAME, &[], &sequence(&[names])))
}

/// Encodes an extension. Pass an empty `critical` for false, because DER omits default values.
fn extension(oid: &[u8], critical: &[u8], value: &[u8]) -> Vec<u8> {
    sequence(&[&element(der::OID, &[oid]), critical, &element(der::OCTET_STRING, &[value])])
}

/// Encodes a time as `UTCTime` before 2050 and as `GeneralizedTime` from then on (RFC 5280,
/// 4.1.2.5).
fn time(seconds: u64) -> Option<Vec<u8>> {
    let at = ASN1Time::from_timestamp(seconds.try_into().ok()?).ok()?.to_datetime();
    let year = at.year();
    let month = u8::from(at.month());
    let day = at.day();
    let (hour, minute, second) = at.to_hms();
    let text = format!("{year}{month:02}{day:02}{hour:02}{minute:02}{second:02}Z").into_bytes();
    match year {
        ..2050 => Some(element(der::UTC_TIME, &[&text[2..]])),
        2050..=9999 => Some(element(der::GENERALIZED_TIME, &[&text])),
        _ => None,
    }
}
