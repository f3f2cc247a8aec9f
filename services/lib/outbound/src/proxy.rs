//! An HTTP proxy, through which connections are tunnelled with the HTTP CONNECT method (RFC 9110,
//! section 9.3.6).

use std::io;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model_types::Network;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use zeroize::Zeroizing;

use crate::error::SendError;

const RESPONSE_HEAD_MAX: usize = 8 << 10;

/// Where a proxy listens, and which hosts are reached without it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Proxy {
    /// The proxy's address as `host:port`.
    pub address: String,
    /// A file that contains `user:password`. It is read for each connection, so the password can
    /// change without a restart.
    pub credentials_file: Option<PathBuf>,
    pub exceptions: Vec<NoProxy>,
}

/// Hosts that are reached directly.
#[derive(Clone, Debug, PartialEq)]
pub enum NoProxy {
    /// Matches this domain and all its subdomains.
    Domain(String),
    /// Matches hosts written as an IP address within this network. Host names are not resolved, so
    /// they never match.
    Network(Network),
}

impl NoProxy {
    /// Reads `example.com`, `.example.com`, `*.example.com`, an address, or a network such as `10.0.0.0/8`.
    pub fn parse(text: &str) -> Option<Self> {
        let domain = text.strip_prefix("*.").or(text.strip_prefix('.')).unwrap_or(text);
        let network = text.parse().ok().map(Self::Network);
        network.or_else(|| model_types::host::canonical(domain).ok().map(Self::Domain))
    }

    /// The hosts that must always bypass a proxy. Secrets may be sent to loopback without TLS, so
    /// that traffic must not leave the machine.
    pub fn loopback() -> impl Iterator<Item = Self> {
        ["localhost", "127.0.0.0/8", "::1"].into_iter().filter_map(Self::parse)
    }

    fn matches(&self, host: &str) -> bool {
        match self {
            Self::Domain(domain) => {
                host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
            Self::Network(network) => host.parse().is_ok_and(|address| network.contains(address)),
        }
    }
}

impl Proxy {
    pub(crate) fn applies_to(&self, host: &str) -> bool {
        !self.exceptions.iter().any(|exception| exception.matches(host))
    }

    pub(crate) async fn tunnel(&self, host: &str, port: u16) -> Result<TcpStream, SendError> {
        let target =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let result = self.connect(&target).await;
        result.map_err(|cause| SendError::Proxy { address: self.address.clone(), cause })
    }

    async fn connect(&self, target: &str) -> io::Result<TcpStream> {
        let mut request = Zeroizing::new(format!("CONNECT {target} HTTP/1.1\r\nHost: {target}"));
        if let Some(file) = &self.credentials_file {
            let credentials = files::read_text(file).map_err(io::Error::other)?;
            request.push_str("\r\nProxy-Authorization: Basic ");
            STANDARD.encode_string(credentials.trim(), &mut request);
        }
        request.push_str("\r\n\r\n");
        let mut stream = TcpStream::connect(&self.address).await?;
        let mut head = Vec::new();
        stream.write_all(request.as_bytes()).await?;
        // Read one byte at a time, because everything after the response headers belongs to the
        // tunnel.
        while !head.ends_with(b"\r\n\r\n") && head.len() < RESPONSE_HEAD_MAX {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        let cause = match head.split_whitespace().nth(1).and_then(|it| it.parse::<u16>().ok()) {
            Some(200..300) => return Ok(stream),
            Some(407) => "it requires a valid `proxy_credentials_file` (status 407)".to_owned(),
            Some(status) => format!("it rejects CONNECT to {target} with status {status}"),
            None => "its response is not HTTP".to_owned(),
        };
        Err(io::Error::other(cause))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn exceptions_match_whole_labels_and_networks() {
        for (exception, host, matches) in [
            ("corp.example", "corp.example", true),
            (".Corp.Example", "id.corp.example", true),
            ("*.corp.example", "a.b.corp.example", true),
            ("corp.example", "othercorp.example", false),
            ("192.0.2.0/24", "192.0.2.7", true),
            ("192.0.2.0/24", "198.51.100.7", false),
            ("::1", "::1", true),
        ] {
            assert_eq!(
                NoProxy::parse(exception).unwrap().matches(host),
                matches,
                "{exception} {host}"
            );
        }
        assert_eq!(NoProxy::parse("a.example,b.example"), None);
    }

    #[tokio::test]
    async fn credentials_are_sent_and_a_rejection_is_explained() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}user:password\r\n").unwrap();
        let proxy = Proxy {
            address: listener.local_addr().unwrap().to_string(),
            credentials_file: Some(file.path().into()),
            exceptions: Vec::new(),
        };
        for (status, expected) in
            [(407, "proxy_credentials_file"), (403, "a.invalid:443 with status 403")]
        {
            let response = format!("{status} No\r\n\r\n");
            let (result, request) = tokio::join!(
                proxy.tunnel("a.invalid", 443),
                crate::tests::serve(&listener, "\r\n\r\n", &response)
            );
            assert!(request.contains("\r\nProxy-Authorization: Basic dXNlcjpwYXNzd29yZA==\r\n"));
            assert!(result.unwrap_err().to_string().contains(expected));
        }
    }
}
