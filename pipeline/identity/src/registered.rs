//! Reads the public key of a client certificate that is registered by that key, not by its issuer.

use model_types::Time;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::pem::Pem;
use x509_parser::prelude::FromDer;

/// What is stored of a registered certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CertificateKey {
    /// The `SubjectPublicKeyInfo` in DER.
    pub spki: Vec<u8>,
    pub not_after: Time,
}

impl CertificateKey {
    pub fn from_der(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
        Some(Self {
            spki: certificate.public_key().raw.to_vec(),
            not_after: Time(seconds.saturating_mul(1000)),
        })
    }

    /// Reads the first certificate in a PEM text.
    pub fn from_pem(text: &str) -> Option<Self> {
        Self::from_der(&first_block(text, "CERTIFICATE")?)
    }
}

/// Returns the `SubjectPublicKeyInfo` of a certificate signing request in PEM. The request's
/// signature is not checked, because every TLS handshake proves possession of the key.
pub fn requested_key(text: &str) -> Option<Vec<u8>> {
    let der = first_block(text, "CERTIFICATE REQUEST")?;
    let (_, request) = X509CertificationRequest::from_der(&der).ok()?;
    Some(request.certification_request_info.subject_pki.raw.to_vec())
}

fn first_block(text: &str, label: &str) -> Option<Vec<u8>> {
    let text = text.trim_start_matches('\u{feff}');
    // The parser keeps only the first word of a label, so compare the line itself. Windows writes
    // `NEW CERTIFICATE REQUEST`.
    let headers = [format!("-----BEGIN {label}-----"), format!("-----BEGIN NEW {label}-----")];
    let start = headers.iter().find_map(|header| text.find(header))?;
    Some(Pem::iter_from_buffer(&text.as_bytes()[start..]).next()?.ok()?.contents)
}
