//! Validates the path from a client certificate to a trusted root (RFC 5280, section 6).
//!
//! Possession of the private key is proved in the TLS handshake, not here.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use model_types::Time;
use model_types::issuer::{CertificateRules, GroupPatterns};
use model_types::limits::{CLIENT_CHAIN_BYTES_MAX, CLIENT_CHAIN_MAX};
use rustls_pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;

use crate::error::{CredentialError, IssuerConfigError};
use crate::name_constraints::{self, MaskedCertificate, UnmaskingAlgorithm, unmask};
use crate::names;
use crate::subject::{Identity, groups_of};

/// Verifies a client's certificate chain (DER, leaf first) and returns the client's identity.
pub fn verify_chain(
    chain: &[Vec<u8>],
    rules: &CertificateRules,
    patterns: &GroupPatterns,
    now: Time,
) -> Result<Identity, CredentialError> {
    let bytes: usize = chain.iter().map(Vec::len).sum();
    if !(1..=CLIENT_CHAIN_MAX).contains(&chain.len()) || bytes > CLIENT_CHAIN_BYTES_MAX {
        return Err(CredentialError::ChainSize);
    }
    let valid = verify_path(&chain[0][..].into(), &chain[1..], &rules.roots, now)?;
    if now >= valid.end {
        return Err(CredentialError::Expired);
    }

    let leaf = parse(&chain[0]).ok_or(CredentialError::Malformed)?;
    let usage = leaf.key_usage().map_err(|_| CredentialError::Malformed)?.map(|it| it.value);
    let is_misused = usage.is_some_and(|usage| {
        // A SPIFFE leaf certificate must not be able to sign certificates or CRLs (X509-SVID,
        // section 5.2).
        let is_signer = usage.key_cert_sign() || usage.crl_sign();
        !usage.digital_signature() || (is_signer && rules.trust_domain.is_some())
    });
    if is_misused {
        return Err(CredentialError::Usage);
    }
    let subject = names::subject(&leaf, rules).ok_or(CredentialError::Subject)?;
    Ok(Identity {
        groups: groups_of(&subject, Vec::new(), patterns)?,
        lacks_groups_claim: false,
        subject,
        mfa: false,
        issued_at: validity(&leaf).start,
        valid_from: valid.start,
        valid_until: valid.end,
        session_until: valid.end,
    })
}

/// Checks that a certificate can be used as a trusted root. It need not be self-signed.
pub fn check_root(der: &[u8]) -> Result<(), IssuerConfigError> {
    root(der).map(drop)
}

fn root(der: &[u8]) -> Result<(TrustAnchor<'static>, X509Certificate<'_>), IssuerConfigError> {
    let masked = MaskedCertificate::new(der).masked.into();
    let anchor = webpki::anchor_from_trusted_cert(&masked).map(|anchor| anchor.to_owned());
    let (anchor, certificate) =
        anchor.ok().zip(parse(der)).ok_or(IssuerConfigError::InvalidCertificate)?;
    if may_sign(&certificate, 0) {
        Ok((anchor, certificate))
    } else {
        Err(IssuerConfigError::NotCa)
    }
}

/// Builds a certificate path and returns the period in which all of its certificates are valid.
///
/// webpki rejects CA certificates as leaves, and encodings other than DER. It ignores key usages
/// and the root's dates and path length, so those are checked here.
fn verify_path(
    leaf: &CertificateDer<'_>,
    intermediates: &[Vec<u8>],
    roots: &[Vec<u8>],
    now: Time,
) -> Result<Range<Time>, CredentialError> {
    let end_entity = EndEntityCert::try_from(leaf)
        .map_err(|error| map_webpki_error(&error).unwrap_or(CredentialError::Malformed))?;
    let mut roots: Vec<_> = roots.iter().filter_map(|der| root(der).ok()).collect();
    roots.retain(|(_, root)| validity(root).contains(&now));
    // If a root was renewed, prefer the certificate that expires last.
    roots.sort_by_key(|(_, root)| Reverse(validity(root).end));
    let (anchors, roots): (Vec<_>, Vec<_>) = roots.into_iter().unzip();

    let masked: Vec<_> = intermediates.iter().map(|der| MaskedCertificate::new(der)).collect();
    let intermediates: Vec<_> =
        masked.iter().map(|it| CertificateDer::from(&it.masked[..])).collect();
    let algorithms: Vec<_> = ALL_VERIFICATION_ALGS
        .iter()
        .map(|&inner| UnmaskingAlgorithm { inner, certificates: &masked })
        .collect();
    let algorithms: Vec<_> =
        algorithms.iter().map(|it| it as &dyn SignatureVerificationAlgorithm).collect();

    let originals = |path: &VerifiedPath<'_>| -> Option<Vec<_>> {
        let root = &roots[anchors.iter().position(|it| std::ptr::eq(it, path.anchor()))?];
        let between = path.intermediate_certificates().map(|it| parse(unmask(&masked, &it.der())?));
        [parse(leaf)].into_iter().chain(between).chain([Some(root.clone())]).collect()
    };
    let check =
        |path: &VerifiedPath<'_>| check_path(&originals(path).ok_or(webpki::Error::BadDer)?);
    let result = end_entity.verify_for_usage(
        &algorithms,
        &anchors,
        &intermediates,
        UnixTime::since_unix_epoch(Duration::from_millis(now.0)),
        KeyUsage::client_auth(),
        None,
        Some(&|path| check(path).map(drop)),
    );
    result
        .and_then(|path| check(&path))
        .map_err(|error| map_webpki_error(&error).unwrap_or(CredentialError::Chain))
}

/// Checks the CA key usages, path lengths and name constraints that webpki skips, and returns the
/// path's validity period. `path` runs from the leaf to the root.
fn check_path(path: &[X509Certificate<'_>]) -> Result<Range<Time>, webpki::Error> {
    for ((index, ca), below) in path.iter().enumerate().skip(1).zip(0..) {
        if !may_sign(ca, below) {
            return Err(webpki::Error::UnknownIssuer);
        }
        if !path[..index].iter().all(|certificate| name_constraints::permits(ca, certificate)) {
            return Err(webpki::Error::NameConstraintViolation);
        }
    }
    Ok(path.iter().fold(Time(0)..Time(u64::MAX), overlap))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the remaining errors need no specific message")]
fn map_webpki_error(error: &webpki::Error) -> Option<CredentialError> {
    use webpki::Error;
    Some(match error {
        Error::CertExpired { .. } => CredentialError::Expired,
        Error::CertNotValidYet { .. } => CredentialError::NotYetValid,
        Error::UnsupportedCertVersion => CredentialError::Version1,
        Error::UnsupportedCriticalExtension => CredentialError::CriticalExtension,
        Error::NameConstraintViolation => CredentialError::NameConstraint,
        Error::CaUsedAsEndEntity | Error::RequiredEkuNotFoundContext(_) => CredentialError::Usage,
        Error::UnsupportedSignatureAlgorithmContext(_) => CredentialError::Algorithm,
        _ => return None,
    })
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

/// Whether the certificate is a CA that may sign certificates with `below` intermediate CAs under
/// it.
fn may_sign(certificate: &X509Certificate<'_>, below: u32) -> bool {
    let constraints = certificate.basic_constraints().ok().flatten().map(|it| it.value);
    constraints.is_some_and(|it| it.ca && it.path_len_constraint.is_none_or(|max| below <= max))
        && certificate.key_usage().is_ok_and(|it| it.is_none_or(|it| it.value.key_cert_sign()))
}

/// Returns a certificate's validity period. It excludes `notAfter`, so it ends one second earlier
/// than RFC 5280 requires.
fn validity(certificate: &X509Certificate<'_>) -> Range<Time> {
    let time = |at: ASN1Time| Time(u64::try_from(at.timestamp()).unwrap_or(0).saturating_mul(1000));
    time(certificate.validity().not_before)..time(certificate.validity().not_after)
}

fn overlap(valid: Range<Time>, certificate: &X509Certificate<'_>) -> Range<Time> {
    let other = validity(certificate);
    valid.start.max(other.start)..valid.end.min(other.end)
}
