//! Certificates that a caller keeps beside a key.

use x509_parser::certificate::{X509Certificate, X509CertificateParser};
use x509_parser::nom::Parser;

use super::{CERTIFICATE, X509Error, subject};
use crate::pem;

/// One certificate or more. The first is the leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chain {
    /// All certificates, one after another.
    pub der: Vec<u8>,
    pub leaf_spki: Vec<u8>,
    /// Of the leaf, as RFC 4514 writes it.
    pub subject: String,
    /// Of the leaf, in seconds since 1970.
    pub not_after: u64,
}

impl Chain {
    /// Refuses every block that is not one certificate, so that a private key in the same file is not
    /// stored. Text between the blocks is dropped.
    pub fn parse_pem(text: &str) -> Result<Self, X509Error> {
        let mut der = Vec::new();
        for (block, place) in pem::blocks(text).zip(1..) {
            if block.label != CERTIFICATE {
                // A broken first line can run on into the content, which may be secret.
                let label = block.label.lines().next().unwrap_or_default();
                return Err(X509Error::OtherBlock {
                    place,
                    label: label.chars().take(24).collect(),
                });
            }
            let bytes = block.decode().ok_or(X509Error::Pem(place))?;
            if !matches!(first(&bytes), Some((_, []))) {
                return Err(X509Error::Certificate(place));
            }
            der.extend(bytes);
        }
        Self::parse_der(&der)
    }

    pub fn parse_der(der: &[u8]) -> Result<Self, X509Error> {
        if der.is_empty() {
            return Err(X509Error::NoCertificate);
        }
        let (leaf, _) = first(der).ok_or(X509Error::Certificate(1))?;
        let whole = certificates(der);
        if whole.iter().map(|certificate| certificate.len()).sum::<usize>() != der.len() {
            return Err(X509Error::Certificate(whole.len() + 1));
        }
        Ok(Self {
            der: der.to_vec(),
            leaf_spki: leaf.public_key().raw.to_vec(),
            subject: subject::text(leaf.subject()),
            not_after: leaf.validity().not_after.timestamp().try_into().unwrap_or(0),
        })
    }

    pub fn pem(&self) -> String {
        certificates(&self.der).into_iter().map(|der| pem::encode(CERTIFICATE, der)).collect()
    }
}

/// The certificates at the start of these bytes.
fn certificates(mut der: &[u8]) -> Vec<&[u8]> {
    let mut certificates = Vec::new();
    while let Some((_, rest)) = first(der) {
        certificates.push(&der[..der.len() - rest.len()]);
        der = rest;
    }
    certificates
}

/// The first certificate, and what follows it. No extension is needed here, so none is parsed.
fn first(der: &[u8]) -> Option<(X509Certificate<'_>, &[u8])> {
    let mut parser = X509CertificateParser::new().with_deep_parse_extensions(false);
    parser.parse(der).ok().map(|(rest, certificate)| (certificate, rest))
}
