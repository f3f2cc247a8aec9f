//! Reads the public key of a client certificate that is registered by that key, not by its issuer.

use model_types::Time;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_SIG_ED25519};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::public_key::PublicKey;

/// Finding the leaf takes quadratic time. No real chain is this long.
const BLOCKS_MAX: usize = 32;

/// What is stored of a registered certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CertificateKey {
    /// The `SubjectPublicKeyInfo` in DER.
    pub spki: Vec<u8>,
    pub not_after: Time,
}

/// Why a PEM text cannot be registered as a client's certificate.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum UnusableCertificate {
    #[error("must be an X.509 certificate in PEM")]
    NotPem,
    #[error("must have one client's certificate, and besides it only the CAs that issued it")]
    NoSingleLeaf,
    #[error(
        "must have a key that can connect: RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519"
    )]
    UnsupportedKey,
}

impl CertificateKey {
    pub fn from_der(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        Some(Self::from_parsed(&certificate))
    }

    fn from_parsed(certificate: &X509Certificate<'_>) -> Self {
        let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
        Self {
            spki: certificate.public_key().raw.to_vec(),
            not_after: Time(seconds.saturating_mul(1000)),
        }
    }

    /// Reads the client's certificate from a PEM text, which may also have its CAs in any order.
    pub fn from_pem(text: &str) -> Result<Self, UnusableCertificate> {
        let blocks: Vec<_> = blocks(text, "CERTIFICATE").collect();
        let parsed =
            blocks.iter().map(|der| x509_parser::parse_x509_certificate(der).map(|(_, it)| it));
        let mut all =
            parsed.collect::<Result<Vec<_>, _>>().map_err(|_| UnusableCertificate::NotPem)?;
        all.dedup();
        let is_issuer = |ca: &X509Certificate<'_>| {
            all.iter().any(|other| other != ca && other.issuer().as_raw() == ca.subject().as_raw())
        };
        let mut leaves = all.iter().filter(|it| !is_issuer(it));
        match (leaves.next(), leaves.next()) {
            (Some(leaf), None) if !can_connect(leaf) => Err(UnusableCertificate::UnsupportedKey),
            (Some(leaf), None) => Ok(Self::from_parsed(leaf)),
            _ if all.is_empty() => Err(UnusableCertificate::NotPem),
            _ => Err(UnusableCertificate::NoSingleLeaf),
        }
    }
}

/// Whether TLS handshakes can verify signatures of the certificate's key.
fn can_connect(certificate: &X509Certificate<'_>) -> bool {
    let key = certificate.public_key();
    let curve = key.algorithm.parameters.as_ref().and_then(|it| it.as_oid().ok());
    match key.parsed() {
        Ok(PublicKey::RSA(rsa)) => {
            let bytes = rsa.modulus.iter().skip_while(|byte| **byte == 0).count();
            (2048..=8192).contains(&(bytes * 8))
        }
        Ok(PublicKey::EC(_)) => curve.is_some_and(|curve| {
            [OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521].contains(&curve)
        }),
        Ok(_) | Err(_) => key.algorithm.algorithm == OID_SIG_ED25519,
    }
}

/// Returns the `SubjectPublicKeyInfo` of a certificate signing request in PEM. The request's
/// signature is not checked, because every TLS handshake proves possession of the key.
pub fn requested_key(text: &str) -> Option<Vec<u8>> {
    let der = blocks(text, "CERTIFICATE REQUEST").next()?;
    let (_, request) = X509CertificationRequest::from_der(&der).ok()?;
    Some(request.certification_request_info.subject_pki.raw.to_vec())
}

/// The contents of the PEM blocks with this label. Windows writes `NEW CERTIFICATE REQUEST`, and
/// OpenSSL can write `TRUSTED CERTIFICATE`.
fn blocks<'a>(text: &'a str, label: &str) -> impl Iterator<Item = Vec<u8>> + use<'a> {
    // The parser keeps only the first word of a label, so compare the line itself.
    let headers = ["", "NEW ", "TRUSTED "].map(|prefix| format!("-----BEGIN {prefix}{label}-----"));
    let starts = text.match_indices("-----BEGIN ").map(|(start, _)| &text[start..]);
    starts
        .filter(move |rest| headers.iter().any(|header| rest.starts_with(header)))
        .filter_map(|rest| Some(Pem::iter_from_buffer(rest.as_bytes()).next()?.ok()?.contents))
        .take(BLOCKS_MAX)
}
