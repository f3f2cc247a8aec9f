//! Reads certificate requests (RFC 2986) and certificates that a CA gets from its callers.

use std::net::IpAddr;

use model_types::{Algorithm, Encoding, Family, SaltLength, Scheme};
use x509_parser::asn1_rs::BitString;
use x509_parser::prelude::{
    AlgorithmIdentifier, FromDer, GeneralName, ParsedExtension, X509Certificate,
    X509CertificationRequest, X509Extension,
};
use x509_parser::signature_algorithm::SignatureAlgorithm;

use crate::encoding::pem;
use crate::key::{DigestInput, PublicKey, SigningInput};

/// The maximum size of a certificate request. It is several times what the largest allowed set of
/// names needs.
const REQUEST_BYTES_MAX: usize = 48 << 10;

/// Why a certificate request cannot be used.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum RequestError {
    #[error("it must be one certificate request (PKCS#10) of at most 48 KiB")]
    Malformed,
    #[error(
        "its key must be RSA with 2048, 3072 or 4096 bits, ECDSA on P-256, P-384 or P-521, or Ed25519"
    )]
    Key,
    #[error("its signature must be valid, and use SHA-256, SHA-384 or SHA-512")]
    Signature,
}

/// A name from a certificate request, before it is validated and normalized.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RequestedName {
    /// A common name of the subject.
    Common(String),
    Dns(String),
    Ip(IpAddr),
    Uri(String),
    /// A name of another kind, such as an email address.
    Other,
}

/// The only parts of a request that a CA uses. Its signature has been verified.
#[derive(Clone, Debug)]
pub struct CertificateRequest {
    pub key: PublicKey,
    pub names: Vec<RequestedName>,
}

impl CertificateRequest {
    pub fn parse_pem(text: &str) -> Result<Self, RequestError> {
        let mut blocks = pem::blocks(text);
        match (blocks.next(), blocks.next()) {
            (Some(block), None) if block.label.ends_with("CERTIFICATE REQUEST") => {
                Self::parse_der(&block.decode().ok_or(RequestError::Malformed)?)
            }
            _ => Err(RequestError::Malformed),
        }
    }

    pub fn parse_der(der: &[u8]) -> Result<Self, RequestError> {
        let parsed =
            (der.len() <= REQUEST_BYTES_MAX).then(|| X509CertificationRequest::from_der(der));
        let Some(Ok(([], request))) = parsed else { return Err(RequestError::Malformed) };
        let info = &request.certification_request_info;
        let key = certifiable_key(info.subject_pki.raw).ok_or(RequestError::Key)?;
        if !verify(&key, &request.signature_algorithm, info.raw, &request.signature_value) {
            return Err(RequestError::Signature);
        }
        let common = info.subject.iter_common_name().map(|name| {
            name.as_str().map_or(RequestedName::Other, |name| RequestedName::Common(name.into()))
        });
        let mut names: Vec<_> = common.collect();
        for extension in request.requested_extensions().into_iter().flatten() {
            if let ParsedExtension::ParseError { .. } = extension {
                return Err(RequestError::Malformed);
            }
            names.extend(alternative_names(extension));
        }
        Ok(Self { key, names })
    }
}

/// The parts of a certificate that a CA checks.
#[derive(Clone, Debug)]
pub struct CertificateFacts {
    pub serial: Vec<u8>,
    /// The `SubjectPublicKeyInfo`.
    pub key: Vec<u8>,
    pub names: Vec<RequestedName>,
    /// In Unix seconds.
    pub validity: std::ops::Range<u64>,
    /// Whether it may sign certificates and revocation lists.
    pub is_ca: bool,
    /// How many further CAs may follow it in a chain, if that is limited.
    pub path_length: Option<u32>,
    pub(super) subject: Vec<u8>,
    pub(super) key_identifier: Option<Vec<u8>>,
}

impl CertificateFacts {
    /// Reads the first certificate of `der`, and returns the bytes that follow it.
    pub fn parse(der: &[u8]) -> Option<(Self, &[u8])> {
        let (rest, parsed) = X509Certificate::from_der(der).ok()?;
        let extensions = || parsed.extensions().iter().map(X509Extension::parsed_extension);
        let constraints = parsed.basic_constraints().ok()?.map(|found| found.value);
        let usage = parsed.key_usage().ok()?.map(|found| found.value);
        let seconds = |time: x509_parser::time::ASN1Time| time.timestamp().try_into().unwrap_or(0);
        let facts = Self {
            serial: parsed.raw_serial().to_vec(),
            key: parsed.public_key().raw.to_vec(),
            names: extensions().flat_map(alternative_names).collect(),
            validity: seconds(parsed.validity().not_before)..seconds(parsed.validity().not_after),
            is_ca: constraints.is_some_and(|found| found.ca)
                && usage.is_none_or(|usage| usage.key_cert_sign() && usage.crl_sign()),
            path_length: constraints.and_then(|found| found.path_len_constraint),
            subject: parsed.subject().as_raw().to_vec(),
            key_identifier: extensions().find_map(|extension| {
                let ParsedExtension::SubjectKeyIdentifier(id) = extension else { return None };
                Some(id.0.to_vec())
            }),
        };
        Some((facts, rest))
    }

    /// Whether this certificate's key has signed the first certificate of `der`.
    pub fn has_issued(&self, der: &[u8]) -> bool {
        let Ok((_, issued)) = X509Certificate::from_der(der) else { return false };
        let signed = issued.tbs_certificate.as_ref();
        issued.issuer().as_raw() == self.subject
            && certifiable_key(&self.key).is_some_and(|key| {
                verify(&key, &issued.signature_algorithm, signed, &issued.signature_value)
            })
    }

    /// Like [`Self::has_issued`], but only the names are compared if the key is of a kind that
    /// Strongroom cannot verify with.
    pub fn may_have_issued(&self, der: &[u8]) -> bool {
        let has_name =
            |(_, issued): (_, X509Certificate<'_>)| issued.issuer().as_raw() == self.subject;
        self.has_issued(der)
            || (certifiable_key(&self.key).is_none()
                && X509Certificate::from_der(der).is_ok_and(has_name))
    }
}

/// Finds the certificate request in a file's `text`, or else in its `bytes`, and returns it in PEM.
pub fn request_pem(text: &str, bytes: &[u8]) -> Option<String> {
    let block = pem::blocks(text).find(|block| block.label.ends_with("CERTIFICATE REQUEST"));
    let der = block.map_or_else(|| Some(bytes.to_vec()), |block| block.decode())?;
    X509CertificationRequest::from_der(&der)
        .is_ok()
        .then(|| pem::encode("CERTIFICATE REQUEST", &der))
}

/// Whether a CA or a certificate may have a key of this algorithm. TLS supports no others.
pub fn is_certifiable(algorithm: Algorithm) -> bool {
    matches!(algorithm.family(), Family::Rsa | Family::Ecdsa | Family::EdDsa)
        && algorithm != Algorithm::EcdsaSecp256k1
}

/// Parses and validates a `SubjectPublicKeyInfo`.
pub fn certifiable_key(spki: &[u8]) -> Option<PublicKey> {
    PublicKey::import(PublicKey::algorithm_of(spki).filter(|found| is_certifiable(*found))?, spki)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a profile allows no other kind of name")]
fn alternative_names(extension: &ParsedExtension<'_>) -> Vec<RequestedName> {
    let ParsedExtension::SubjectAlternativeName(names) = extension else { return Vec::new() };
    let convert = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => RequestedName::Dns(name.into()),
        GeneralName::URI(uri) => RequestedName::Uri(uri.into()),
        GeneralName::IPAddress(bytes) => <[u8; 4]>::try_from(bytes)
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
            .map_or(RequestedName::Other, RequestedName::Ip),
        _ => RequestedName::Other,
    };
    names.general_names.iter().map(convert).collect()
}

fn verify(
    key: &PublicKey,
    algorithm: &AlgorithmIdentifier<'_>,
    signed: &[u8],
    signature: &BitString<'_>,
) -> bool {
    let input = SigningInput::Message(signed);
    let scheme = match &*algorithm.algorithm.to_id_string() {
        "1.2.840.113549.1.1.11" => Scheme::RsaPkcs1Sha256,
        "1.2.840.113549.1.1.12" => Scheme::RsaPkcs1Sha384,
        "1.2.840.113549.1.1.13" => Scheme::RsaPkcs1Sha512,
        "1.2.840.10045.4.3.2" => Scheme::EcdsaSha256,
        "1.2.840.10045.4.3.3" => Scheme::EcdsaSha384,
        "1.2.840.10045.4.3.4" => Scheme::EcdsaSha512,
        "1.3.101.112" => Scheme::Ed25519,
        _ => {
            let Ok(SignatureAlgorithm::RSASSA_PSS(pss)) = SignatureAlgorithm::try_from(algorithm)
            else {
                return false;
            };
            let scheme = match &*pss.hash_algorithm_oid().to_id_string() {
                "2.16.840.1.101.3.4.2.1" => Scheme::RsaPssSha256,
                "2.16.840.1.101.3.4.2.2" => Scheme::RsaPssSha384,
                "2.16.840.1.101.3.4.2.3" => Scheme::RsaPssSha512,
                _ => return false,
            };
            let Some(hash) = scheme.digest() else { return false };
            let input = DigestInput {
                digest: &crate::digest::hash(hash, signed),
                hash: Some(hash.function()),
                scheme,
                salt: SaltLength::Auto,
                encoding: Encoding::Raw,
            };
            return key.verify_digest(input, &signature.data);
        }
    };
    key.verify(scheme, input, &[], Encoding::Der, &signature.data)
}
