//! A verifier for TLS client certificates that checks only that the client holds the private key.
//!
//! The handshake accepts any chain, because the Raft leader later validates it against the trusted
//! CAs on each request. A client that presents an unrelated certificate can therefore still
//! authenticate with a bearer token.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::x509::SubjectPublicKeyInfo;

#[derive(Debug)]
pub(super) struct PossessionVerifier {
    algorithms: WebPkiSupportedAlgorithms,
    client_auth: ClientAuth,
}

/// Whether a client must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ClientAuth {
    Optional,
    Required,
}

impl PossessionVerifier {
    pub(super) fn new(provider: &CryptoProvider, client_auth: ClientAuth) -> Self {
        Self { algorithms: provider.signature_verification_algorithms, client_auth }
    }
}

impl ClientCertVerifier for PossessionVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    /// Sends no CA hints, to hide the issuers' names from unauthenticated clients.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = fallback_public_key(certificate) else {
            return verify_tls12_signature(message, certificate, signed, &self.algorithms);
        };
        let key = &key.subject_public_key.data;
        let of_scheme =
            self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_valid = of_scheme
            .flat_map(|(_, algorithms)| *algorithms)
            .any(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok());
        is_valid
            .then(HandshakeSignatureValid::assertion)
            .ok_or(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match fallback_public_key(certificate) {
            Some(key) => verify_tls13_signature_with_raw_key(
                message,
                &key.raw.into(),
                signed,
                &self.algorithms,
            ),
            None => verify_tls13_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Extracts the public key from a certificate that rustls cannot parse: X.509 version 1, or one
/// with an unknown critical extension.
fn fallback_public_key<'a>(
    certificate: &'a CertificateDer<'a>,
) -> Option<SubjectPublicKeyInfo<'a>> {
    ParsedCertificate::try_from(certificate).err()?;
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some(parsed.tbs_certificate.subject_pki)
}
