//! A host that a node may connect to, and the connection.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use files::pem::{self, SSL_CERT_FILE, SYSTEM_ROOTS};
use http::uri::Authority;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::error::{Undelivered, Unfit};

/// For a whole attempt, and for a connection to one address of a name.
const ATTEMPT: Duration = Duration::from_secs(10);
const CONNECT: Duration = Duration::from_secs(3);
const PROXY_HEAD_MAX: usize = 8 << 10;

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Where a node may connect: hosts, each with a port or with any. Anywhere if there is no list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Hosts(pub Option<Vec<(String, Option<u16>)>>);

impl Hosts {
    /// Reads `host` or `host:port`.
    pub fn entry(text: &str) -> Option<(String, Option<u16>)> {
        let authority: Authority = text.parse().ok().filter(|_| !text.contains('@'))?;
        let port = if authority.host() == text {
            None
        } else {
            Some(authority.port_u16().filter(|port| *port > 0)?)
        };
        Some((terms::host::canonical(authority.host().trim_matches(['[', ']'])).ok()?, port))
    }

    fn allow(&self, host: &str, port: u16) -> bool {
        self.0.as_ref().is_none_or(|all| {
            all.iter().any(|it| it.0 == host && it.1.is_none_or(|only| only == port))
        })
    }
}

#[derive(Clone, Debug)]
pub struct Remote {
    pub(crate) host: String,
    port: u16,
    tls: Option<Arc<ClientConfig>>,
    /// `host:port` of an HTTP proxy that tunnels.
    pub(crate) proxy: Option<String>,
}

impl Remote {
    /// Reads `host:port`.
    pub fn parse(address: &str, hosts: &Hosts) -> Result<Self, Unfit> {
        let Some((host, Some(port))) = Hosts::entry(address) else { return Err(Unfit::Address) };
        Self::new(host, port, hosts)
    }

    pub(crate) fn new(host: String, port: u16, hosts: &Hosts) -> Result<Self, Unfit> {
        if host.parse().is_ok_and(is_link_local) {
            return Err(Unfit::LinkLocal);
        }
        hosts
            .allow(&host, port)
            .then_some(Self { host, port, tls: None, proxy: None })
            .ok_or(Unfit::Unlisted)
    }

    /// Trusts the authorities in `ca`, or else those of the system.
    pub fn with_tls(self, ca: Option<&str>) -> Result<Self, Unfit> {
        let config = ClientConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .expect("the provider has them")
        .with_root_certificates(roots(ca).ok_or(Unfit::Authorities)?);
        Ok(Self { tls: Some(config.with_no_client_auth().into()), ..self })
    }

    pub(crate) fn is_private(&self) -> bool {
        self.tls.is_some()
            || self.host == "localhost"
            || self.host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
    }

    /// Has one conversation on a connection of its own.
    pub(crate) async fn talk<T, F: Future<Output = Result<T, Undelivered>>>(
        &self,
        say: impl FnOnce(Box<dyn Stream>) -> F,
    ) -> Result<T, Undelivered> {
        timeout(ATTEMPT, async { say(self.connect().await?).await })
            .await
            .unwrap_or(Err(Undelivered::Silent(ATTEMPT)))
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, Undelivered> {
        let stream = match &self.proxy {
            Some(proxy) => self.tunnel(proxy).await?,
            None => self.dial().await?,
        };
        stream.set_nodelay(true)?;
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(Arc::clone(tls)).connect(name, stream).await?))
    }

    async fn dial(&self) -> Result<TcpStream, Undelivered> {
        let mut failure = Unfit::LinkLocal.into();
        for address in
            lookup_host((&*self.host, self.port)).await?.filter(|it| !is_link_local(it.ip()))
        {
            failure = match timeout(CONNECT, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => error.into(),
                Err(_) => Undelivered::Silent(CONNECT),
            };
        }
        Err(failure)
    }

    /// RFC 9110, section 9.3.6.
    async fn tunnel(&self, proxy: &str) -> io::Result<TcpStream> {
        let Self { host, port, .. } = self;
        let target =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let (mut stream, mut head) = (TcpStream::connect(proxy).await?, Vec::new());
        stream
            .write_all(format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n").as_bytes())
            .await?;
        while !head.ends_with(b"\r\n\r\n") && head.len() < PROXY_HEAD_MAX {
            head.push(stream.read_u8().await?);
        }
        let is_open =
            head.split(|byte| *byte == b' ').nth(1).is_some_and(|status| status.starts_with(b"2"));
        if is_open { Ok(stream) } else { Err(io::Error::other("the proxy refuses")) }
    }
}

fn is_link_local(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    }
}

fn roots(ca: Option<&str>) -> Option<RootCertStore> {
    let pem = match ca {
        Some(ca) => pem::certificates(ca.as_bytes()),
        None => {
            let named =
                std::env::var_os(SSL_CERT_FILE).filter(|path| !path.is_empty()).map(PathBuf::from);
            let list = named
                .or_else(|| SYSTEM_ROOTS.iter().map(PathBuf::from).find(|path| path.exists()))?;
            pem::certificates(&files::read(&list).ok()?)
        }
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.ok()?.as_bytes()).flatten());
    Some(roots).filter(|roots| !roots.is_empty())
}
