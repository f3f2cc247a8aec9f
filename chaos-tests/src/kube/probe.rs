//! Simulates the kubelet's HTTP health probes (`pkg/kubelet/prober` and `pkg/probe/http` in
//! Kubernetes).

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Whether a health probe counts as passing or failing. This flips only after enough consecutive
/// results to the contrary.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProbeState {
    pub(super) passes: bool,
    run: u64,
    last: Option<bool>,
}

impl ProbeState {
    pub(super) fn new(passes: bool) -> Self {
        Self { passes, run: 0, last: None }
    }

    /// Records a probe result. The state changes after `successes` passes or `failures` failures in
    /// a row.
    pub(super) fn add(&mut self, passed: bool, successes: u64, failures: u64) {
        self.run = if self.last == Some(passed) { self.run + 1 } else { 1 };
        self.last = Some(passed);
        if self.run >= if passed { successes } else { failures } {
            self.passes = passed;
        }
    }
}

/// Runs one HTTP health probe: a GET on a new connection, without verifying the server's
/// certificate. A status from 200 to 399 passes.
pub(super) async fn get(address: Ipv4Addr, port: u16, path: String, limit: Duration) -> bool {
    let request = async {
        let stream = TcpStream::connect(SocketAddr::from((address, port))).await.ok()?;
        let name = ServerName::from(std::net::IpAddr::from(address));
        let mut stream =
            TlsConnector::from(insecure_tls_config()).connect(name, stream).await.ok()?;
        let head = format!(
            "GET {path} HTTP/1.1\r\nHost: {address}:{port}\r\nUser-Agent: kube-probe/1.33\r\n\
             Accept: */*\r\nConnection: close\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await.ok()?;
        let mut start = [0; 12];
        stream.read_exact(&mut start).await.ok()?;
        std::str::from_utf8(&start).ok()?.strip_prefix("HTTP/1.1 ")?.parse::<u16>().ok()
    };
    matches!(timeout(limit, request).await, Ok(Some(200..400)))
}

fn insecure_tls_config() -> Arc<ClientConfig> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("the provider has the usual versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate(provider)))
        .with_no_client_auth();
    Arc::new(config)
}

#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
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
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_state_changes_at_its_threshold() {
        let mut state = ProbeState::new(false);
        for (passed, passes) in
            [(true, true), (false, true), (true, true), (false, true), (false, false)]
        {
            state.add(passed, 1, 2);
            assert_eq!(state.passes, passes);
        }
    }
}
