//! Identifies the client of a connection, directly or through a trusted proxy.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use model_types::Network;
use model_types::limits::{CLIENT_CHAIN_BYTES_MAX, CLIENT_CHAIN_MAX};
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;

use super::proxy_header::{self, ProxyOrigin};

/// A connection is closed this long before its client certificate expires, so that the certificate
/// is still valid when the leader checks the last requests.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// What the listener knows about the client that sent a request.
#[derive(Clone, Debug, Default)]
pub struct ClientInfo {
    /// The client's IP address, or `None` if a trusted proxy did not report a usable one.
    pub source: Option<IpAddr>,
    /// The client's certificate chain in DER, leaf first.
    pub certificates: Arc<[Vec<u8>]>,
    /// The source address was reported by a trusted proxy.
    pub is_forwarded: bool,
    /// Whether stricter limits apply to this request, because the caller is not authenticated and
    /// the listener is overloaded.
    pub is_throttled: bool,
    /// The caller's span, from the `traceparent` header of an HTTP request.
    pub trace_parent: Option<crate::TraceParent>,
}

impl ClientInfo {
    pub(crate) fn forwarded(source: Option<IpAddr>) -> Self {
        Self { source, is_forwarded: true, ..Self::default() }
    }

    /// Attaches the client's certificate chain. An oversized chain is ignored rather than rejected,
    /// because the client may authenticate with a token.
    pub(crate) fn with_certificates(self, chain: &[CertificateDer<'_>]) -> Self {
        let bytes: usize = chain.iter().map(|certificate| certificate.len()).sum();
        if chain.len() > CLIENT_CHAIN_MAX || bytes > CLIENT_CHAIN_BYTES_MAX {
            return self;
        }
        let certificates = chain.iter().map(|certificate| certificate.to_vec()).collect();
        Self { certificates, ..self }
    }

    /// Completes shortly before the client's certificate expires, so that the client can be made to
    /// reconnect with a renewed one. Never completes if the certificate is already invalid, because
    /// that client may be authenticating with a bearer token instead.
    pub(crate) async fn certificate_expires(&self) {
        let remaining = |der: &Vec<u8>| {
            let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
            let remaining =
                Duration::try_from(certificate.validity().time_to_expiration()?).ok()?;
            remaining.checked_sub(EXPIRY_MARGIN)
        };
        match self.certificates.iter().filter_map(remaining).min() {
            // Even if the client certificate is about to expire, keep a new connection open long
            // enough for its first request.
            Some(remaining) => tokio::time::sleep(remaining.max(EXPIRY_MARGIN / 2)).await,
            None => std::future::pending().await,
        }
    }
}

#[derive(Debug)]
pub(crate) struct ProxyTrust {
    pub(crate) trusted: Vec<Network>,
    /// Whether the trusted proxies pass TLS through and report the client's address with the PROXY
    /// protocol. If so, `X-Forwarded-For` comes from the client itself and is not trusted.
    pub(crate) proxy_protocol: bool,
}

impl ProxyTrust {
    /// Determines the client address. Consumes the PROXY header if a trusted proxy sends one.
    pub(crate) async fn accept(
        &self,
        stream: &mut TcpStream,
        peer: Option<IpAddr>,
    ) -> io::Result<ClientInfo> {
        let is_trusted = self.proxy_protocol && peer.is_some_and(|peer| self.trusts(peer));
        let origin = if is_trusted { proxy_header::read(stream).await? } else { ProxyOrigin::Peer };
        Ok(match origin {
            ProxyOrigin::Peer => ClientInfo { source: peer, ..ClientInfo::default() },
            ProxyOrigin::Relayed(source) => ClientInfo::forwarded(source),
        })
    }

    pub(crate) fn trusts(&self, address: IpAddr) -> bool {
        self.trusted.iter().any(|network| network.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_certificate_chain_is_ignored() {
        for (count, bytes, expected_len) in [
            (CLIENT_CHAIN_MAX, 1, CLIENT_CHAIN_MAX),
            (CLIENT_CHAIN_MAX + 1, 1, 0),
            (2, CLIENT_CHAIN_BYTES_MAX / 2, 2),
            (2, CLIENT_CHAIN_BYTES_MAX / 2 + 1, 0),
        ] {
            let chain = vec![CertificateDer::from(vec![0; bytes]); count];
            let accepted = ClientInfo::default().with_certificates(&chain).certificates;
            assert_eq!(accepted.len(), expected_len, "{count} of {bytes} bytes");
        }
    }
}
