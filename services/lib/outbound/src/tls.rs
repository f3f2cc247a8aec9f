//! TLS for outbound connections: which servers are trusted, and the node's client certificate.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use files::pem::{self, SSL_CERT_FILE, SYSTEM_ROOTS};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::error::{DestinationError, SendError};
use crate::remote::Stream;

/// The files of a client certificate. They are read for each connection, so a renewal needs no restart.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientCertificate {
    pub chain: PathBuf,
    pub key: PathBuf,
}

impl ClientCertificate {
    fn load(&self) -> Result<CertifiedKey, Box<dyn std::error::Error>> {
        let chain = pem::certificate_chain(&files::read(&self.chain)?)
            .map_err(|error| format!("{}: {error}", self.chain.display()))?;
        let key = pem::private_key(&files::read(&self.key)?)
            .map_err(|error| format!("{}: {error}", self.key.display()))?;
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())?;
        let loaded = CertifiedKey::new(
            decode(&chain),
            default_provider().key_provider.load_private_key(key)?,
        );
        // Fail only if the private key definitely does not match the client certificate. Ignore
        // parse errors, because the server may accept a certificate that rustls cannot parse, such
        // as X.509 v1.
        if let Err(Error::InconsistentKeys(_)) = loaded.keys_match() {
            return Err(format!(
                "{} is not the key of {}",
                self.key.display(),
                self.chain.display()
            )
            .into());
        }
        Ok(loaded)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Tls {
    verifier: Arc<PinningVerifier>,
    pub(crate) client_certificate: Option<ClientCertificate>,
}

impl Tls {
    /// Trusts the certificates in `ca`, or else the system's authorities.
    pub(crate) fn trusting(ca: Option<&str>) -> Result<Self, DestinationError> {
        let pem = ca.map_or_else(system_roots, |ca| pem::certificates(ca.as_bytes()).ok());
        let certificates = decode(&pem.ok_or(DestinationError::NoTrustedCa)?);
        let pinned = if ca.is_some() { certificates.clone() } else { Vec::new() };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates);
        let webpki =
            WebPkiServerVerifier::builder_with_provider(roots.into(), default_provider().into())
                .build()
                .map_err(|_| DestinationError::NoTrustedCa)?;
        Ok(Self { verifier: PinningVerifier { webpki, pinned }.into(), client_certificate: None })
    }

    pub(crate) async fn connect(
        &self,
        host: &str,
        stream: Box<dyn Stream>,
    ) -> Result<TlsStream<Box<dyn Stream>>, SendError> {
        let builder = ClientConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("the crypto provider supports the default TLS versions")
            .dangerous()
            .with_custom_certificate_verifier(self.verifier.clone());
        let config = match &self.client_certificate {
            Some(files) => {
                let loaded = files
                    .load()
                    .map_err(|error| SendError::ClientCertificate(error.to_string()))?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(loaded)))
            }
            None => builder.with_no_client_auth(),
        };
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(TlsConnector::from(Arc::new(config)).connect(name, stream).await?)
    }
}

fn system_roots() -> Option<String> {
    let named = std::env::var_os(SSL_CERT_FILE).filter(|path| !path.is_empty()).map(PathBuf::from);
    let file =
        named.or_else(|| SYSTEM_ROOTS.iter().map(PathBuf::from).find(|path| path.exists()))?;
    pem::certificates(&files::read(&file).ok()?).ok()
}

fn decode(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect()
}

/// A certificate verifier that extends webpki to accept a server whose exact certificate was
/// configured as the trusted CA. webpki alone rejects self-signed certificates from `openssl req
/// -x509`, because they are marked as CAs and have no subject alternative name.
#[derive(Debug)]
struct PinningVerifier {
    webpki: Arc<WebPkiServerVerifier>,
    pinned: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.webpki.verify_server_cert(end_entity, intermediates, name, ocsp, now) {
            // webpki checks the validity period before it reports these errors, so an expired
            // pinned certificate is still rejected.
            Err(Error::InvalidCertificate(
                CertificateError::Other(_)
                | CertificateError::UnknownIssuer
                | CertificateError::NotValidForNameContext { .. },
            )) if self.pinned.contains(end_entity) => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    fn self_signed(key: &KeyPair, until: i32) -> Certificate {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until, 1, 1);
        params.self_signed(key).unwrap()
    }

    #[test]
    fn a_server_certificate_that_equals_the_ca_is_trusted_until_it_expires() {
        let key = KeyPair::generate().unwrap();
        let [current, expired, other] = [4000, 2000, 3000].map(|until| self_signed(&key, until));
        let tls = Tls::trusting(Some(&(current.pem() + &expired.pem()))).unwrap();
        let name = ServerName::try_from("logs.example").unwrap();
        let accepted = [current, expired, other].map(|it| {
            tls.verifier.verify_server_cert(it.der(), &[], &name, &[], UnixTime::now()).is_ok()
        });
        assert_eq!(accepted, [true, false, false]);
    }

    #[test]
    fn a_client_certificate_must_match_its_key() {
        let directory = tempfile::tempdir().unwrap();
        let files = ClientCertificate {
            chain: directory.path().join("a.pem"),
            key: directory.path().join("a.key"),
        };
        assert!(files.load().unwrap_err().to_string().contains("a.pem"));
        let key = KeyPair::generate().unwrap();
        std::fs::write(&files.chain, self_signed(&key, 4000).pem()).unwrap();
        std::fs::write(&files.key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
        assert!(files.load().unwrap_err().to_string().contains("is not the key of"));
        std::fs::write(&files.key, key.serialize_pem()).unwrap();
        assert_eq!(files.load().unwrap().cert.len(), 1);
    }
}
