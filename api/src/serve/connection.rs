//! Who is at the other end of a connection, and which proxies may say that it is somebody else.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue};
use model_types::Network;
use model_types::limits::{CLIENT_CHAIN_BYTES_MAX, CLIENT_CHAIN_MAX};
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;

use super::forwarded_for;
use super::proxy_header::{self, Origin};

const FORWARDED_FOR: &str = "x-forwarded-for";
/// Leaves time for the last requests to reach the leader.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// In the extensions of each request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    /// `None` where a trusted proxy relays for somebody whose address it does not tell.
    pub(crate) source: Option<IpAddr>,
    /// The certificate that the client showed, in DER, and those that followed it.
    pub(crate) certificates: Arc<[Vec<u8>]>,
    /// The source is the word of a trusted proxy.
    pub(crate) is_forwarded: bool,
}

impl Connection {
    fn forwarded(source: Option<IpAddr>) -> Self {
        Self { source, is_forwarded: true, ..Self::default() }
    }

    /// A chain beyond the limits counts as none: its client may have a token.
    pub(super) fn showing(self, chain: &[CertificateDer<'_>]) -> Self {
        let bytes: usize = chain.iter().map(|certificate| certificate.len()).sum();
        if chain.len() > CLIENT_CHAIN_MAX || bytes > CLIENT_CHAIN_BYTES_MAX {
            return self;
        }
        let certificates = chain.iter().map(|certificate| certificate.to_vec()).collect();
        Self { certificates, ..self }
    }

    /// Completes shortly before the client's certificate expires, because only a new handshake can present the
    /// renewed one. Never completes for a certificate that is not valid now: that client may use a token.
    pub(super) async fn certificate_expires(&self) {
        let remaining = |der: &Vec<u8>| {
            let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
            let remaining =
                Duration::try_from(certificate.validity().time_to_expiration()?).ok()?;
            remaining.checked_sub(EXPIRY_MARGIN)
        };
        match self.certificates.iter().filter_map(remaining).min() {
            // A new connection must be able to send its first request.
            Some(remaining) => tokio::time::sleep(remaining.max(EXPIRY_MARGIN / 2)).await,
            None => std::future::pending().await,
        }
    }
}

#[derive(Debug)]
pub(super) struct Proxies {
    pub(super) trusted: Vec<Network>,
    /// They relay TLS, so every HTTP header is their client's own word.
    pub(super) proxy_protocol: bool,
}

impl Proxies {
    /// Takes the PROXY header off the stream, if one may come and does.
    pub(super) async fn accept(
        &self,
        stream: &mut TcpStream,
        peer: Option<IpAddr>,
    ) -> io::Result<Connection> {
        let may_tell = self.proxy_protocol && peer.is_some_and(|peer| self.trusts(peer));
        let origin = if may_tell { proxy_header::read(stream).await? } else { Origin::Peer };
        Ok(match origin {
            Origin::Peer => Connection { source: peer, ..Connection::default() },
            Origin::Relayed(source) => Connection::forwarded(source),
        })
    }

    /// Whom one request is from. A proxy that writes headers has ended its client's TLS: a certificate
    /// on its connection is its own, and must not serve everybody whom it relays.
    pub(super) fn of_request(&self, connection: &Connection, headers: &HeaderMap) -> Connection {
        let may_tell =
            !self.proxy_protocol && connection.source.is_some_and(|peer| self.trusts(peer));
        if !may_tell || !headers.contains_key(FORWARDED_FOR) {
            return connection.clone();
        }
        let lines = headers.get_all(FORWARDED_FOR).into_iter().map(HeaderValue::as_bytes);
        Connection::forwarded(forwarded_for::client(lines, |hop| self.trusts(hop)))
    }

    fn trusts(&self, address: IpAddr) -> bool {
        self.trusted.iter().any(|network| network.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_proxy_without_the_proxy_protocol_is_believed_a_header() {
        for (peer, proxy_protocol, told, source, is_forwarded) in [
            ("10.0.0.1", false, Some("192.0.2.1"), Some("192.0.2.1"), true),
            ("10.0.0.1", false, Some("unknown"), None, true),
            ("10.0.0.1", false, None, Some("10.0.0.1"), false),
            ("10.0.0.1", true, Some("192.0.2.1"), Some("10.0.0.1"), false),
            ("11.0.0.1", false, Some("192.0.2.1"), Some("11.0.0.1"), false),
        ] {
            let proxies = Proxies { trusted: vec!["10.0.0.0/8".parse().unwrap()], proxy_protocol };
            let connection = Connection { source: peer.parse().ok(), ..Connection::default() };
            let mut headers = HeaderMap::new();
            if let Some(told) = told {
                headers.insert(FORWARDED_FOR, HeaderValue::from_static(told));
            }
            let found = proxies.of_request(&connection.showing(&[vec![1].into()]), &headers);
            let source: Option<IpAddr> = source.map(|it| it.parse().unwrap());
            assert_eq!(
                (found.source, found.is_forwarded),
                (source, is_forwarded),
                "{peer} {told:?}"
            );
            assert_eq!(found.certificates.is_empty(), is_forwarded, "the proxy's is not passed on");
        }
    }

    #[test]
    fn a_chain_beyond_the_limits_counts_as_none() {
        for (count, bytes, kept) in [
            (CLIENT_CHAIN_MAX, 1, CLIENT_CHAIN_MAX),
            (CLIENT_CHAIN_MAX + 1, 1, 0),
            (2, CLIENT_CHAIN_BYTES_MAX / 2, 2),
            (2, CLIENT_CHAIN_BYTES_MAX / 2 + 1, 0),
        ] {
            let chain = vec![CertificateDer::from(vec![0; bytes]); count];
            let shown = Connection::default().showing(&chain).certificates;
            assert_eq!(shown.len(), kept, "{count} of {bytes} bytes");
        }
    }
}
