//! A verifier that accepts only client certificates with certain names from certain CAs, such as the
//! one that AWS KMS presents to an external key store.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, UnixTime};

use super::CertificateError;
use crate::config::RequiredClient;

#[derive(Debug)]
pub(super) struct NamedClientVerifier {
    chains: Arc<dyn ClientCertVerifier>,
    names: Vec<String>,
}

impl NamedClientVerifier {
    pub(super) fn load(
        RequiredClient { ca, names }: &RequiredClient,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, CertificateError> {
        let pem = files::pem::certificates(&files::read(ca)?);
        let pem = pem.map_err(|error| error.with_path(ca))?;
        let mut roots = RootCertStore::empty();
        for root in CertificateDer::pem_slice_iter(pem.as_bytes()) {
            roots.add(root.map_err(CertificateError::Chain)?)?;
        }
        let chains = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build()?;
        Ok(Self { chains, names: names.clone() })
    }

    fn has_accepted_name(&self, certificate: &[u8]) -> bool {
        let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else {
            return false;
        };
        let names: Vec<_> = parsed.subject().iter_common_name().collect();
        let [name] = names[..] else { return false };
        name.as_str()
            .is_ok_and(|name| self.names.iter().any(|accepted| accepted.eq_ignore_ascii_case(name)))
    }
}

impl ClientCertVerifier for NamedClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let reason = match self.chains.verify_client_cert(certificate, intermediates, now) {
            Ok(verified) if self.has_accepted_name(certificate) => return Ok(verified),
            Ok(_) => "its common name is not in `aws.client_names`".to_owned(),
            Err(error) => error.to_string(),
        };
        // At debug level, so that strangers cannot flood the log.
        tracing::debug!(reason, "rejected a client certificate");
        // This kind of error sends the alert `handshake_failure`, which AWS's test client expects.
        Err(Error::General(reason))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
