//! Asks which node serves the API at a host name. The cluster's CA does this before it puts that
//! name in a member's certificate.
//!
//! TLS verification is off, because the member has no certificate for the name yet. As in ACME's
//! `http-01`, the proof is that the name routes to the member. Nothing secret is sent.

use std::sync::Arc;

use model_types::NodeId;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use transport::BoxFuture;

const HEAD_BYTES_MAX: u64 = 4096;

#[derive(Debug)]
pub(super) struct HttpsProbe;

impl cluster_service::ApiProbe for HttpsProbe {
    fn node_at<'a>(&'a self, host: &'a str, port: u16) -> BoxFuture<'a, Option<NodeId>> {
        Box::pin(async move {
            let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
            let config = config.with_safe_default_protocol_versions().ok()?.dangerous();
            let config = config
                .with_custom_certificate_verifier(Arc::new(NoVerification))
                .with_no_client_auth();
            let name = ServerName::try_from(host.to_owned()).ok()?;
            let stream = TcpStream::connect((host, port)).await.ok()?;
            let mut stream =
                TlsConnector::from(Arc::new(config)).connect(name, stream).await.ok()?;
            let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
            let request = format!("GET /v1/sys/live HTTP/1.1\r\nhost: {host}:{port}\r\n\r\n");
            stream.write_all(request.as_bytes()).await.ok()?;
            stream.flush().await.ok()?;
            let mut head = BufReader::new(stream.take(HEAD_BYTES_MAX)).lines();
            loop {
                let line = head.next_line().await.ok()?.filter(|line| !line.is_empty())?;
                if let Some((name, value)) = line.split_once(':')
                    && name.eq_ignore_ascii_case(wire::header::NODE)
                {
                    return value.trim().parse().ok().map(NodeId);
                }
            }
        })
    }
}

#[derive(Debug)]
struct NoVerification;

impl ServerCertVerifier for NoVerification {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
