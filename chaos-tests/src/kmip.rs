//! A small KMIP client for the chaos workload, the tests and the benchmarks.

pub mod requests;

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use ttlv::enums::result_status;
use ttlv::tag::{self, Tag};
use ttlv::{HEADER_BYTES, Item, Value, parse_header};

use self::requests::{Operation, message};

/// The Result Reasons that tests and checks tell apart, as KMIP 1.x has them.
pub mod reason {
    pub const NOT_FOUND: u32 = 0x01;
    pub const NOT_AUTHENTICATED: u32 = 0x03;
    pub const INVALID_MESSAGE: u32 = 0x04;
    pub const INVALID_FIELD: u32 = 0x07;
    pub const PERMISSION_DENIED: u32 = 0x0C;
    pub const GENERAL_FAILURE: u32 = 0x100;
}

/// A client certificate, and the CA that the server's certificate must come from.
#[derive(Clone, Debug)]
pub struct Identity(Arc<rustls::ClientConfig>);

/// One connection to a KMIP server.
#[derive(Debug)]
pub struct Connection {
    pub stream: TlsStream<TcpStream>,
    /// The major and minor protocol version of requests.
    pub version: (i32, i32),
}

/// The server's response to an operation that failed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Failure {
    pub reason: u32,
    pub message: String,
}

/// An operation's Response Payload.
pub type Response = Result<Item, Failure>;

impl Identity {
    pub fn from_pem(ca: &str, certificate: &str, key: &str) -> io::Result<Self> {
        let certificates = |pem: &str| {
            let parsed = CertificateDer::pem_slice_iter(pem.as_bytes());
            parsed.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(certificates(ca)?);
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(io::Error::other)?;
        let builder = rustls::ClientConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
        let config = builder.with_client_auth_cert(certificates(certificate)?, key);
        Ok(Self(Arc::new(config.map_err(io::Error::other)?)))
    }

    /// Reads the identity that `strongroom dev` writes beside its CA certificate.
    pub fn of_dev_cluster(ca: &Path) -> io::Result<Self> {
        let read = |name| std::fs::read_to_string(ca.with_file_name(name));
        Self::from_pem(
            &std::fs::read_to_string(ca)?,
            &read("kmip-cert.pem")?,
            &read("kmip-key.pem")?,
        )
    }

    /// Connects to a loopback address, for KMIP 1.4.
    pub async fn connect(&self, address: &str) -> io::Result<Connection> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let name = ServerName::from(socket.peer_addr()?.ip());
        let stream = TlsConnector::from(Arc::clone(&self.0)).connect(name, socket).await?;
        Ok(Connection { stream, version: (1, 4) })
    }
}

impl Connection {
    /// Sends one operation.
    pub async fn call(&mut self, operation: Operation) -> io::Result<Response> {
        let responses = self.batch([operation]).await?;
        responses.into_iter().next().ok_or_else(|| io::Error::other("the response is empty"))
    }

    /// Sends the operations in one message. The responses end with the first failure.
    pub async fn batch(
        &mut self,
        operations: impl IntoIterator<Item = Operation>,
    ) -> io::Result<Vec<Response>> {
        self.write(&message(self.version, [], operations).encode()).await?;
        self.read().await
    }

    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Reads the next response message.
    pub async fn read(&mut self) -> io::Result<Vec<Response>> {
        let mut header = [0; HEADER_BYTES];
        self.stream.read_exact(&mut header).await?;
        let mut bytes = header.to_vec();
        (&mut self.stream).take(parse_header(header).2 as u64).read_to_end(&mut bytes).await?;
        let response = Item::decode(&bytes).map_err(io::Error::other)?;
        Ok(response.all(tag::BATCH_ITEM).map(parse_response).collect())
    }
}

fn parse_response(item: &Item) -> Response {
    let number =
        |tag| if let Value::Enumeration(it) = item.first(tag)?.value { Some(it) } else { None };
    match item.first(tag::RESPONSE_PAYLOAD) {
        Some(payload) if number(tag::RESULT_STATUS) == Some(result_status::SUCCESS) => {
            Ok(payload.clone())
        }
        _ => Err(Failure {
            reason: number(tag::RESULT_REASON).unwrap_or(0),
            message: text(item, tag::RESULT_MESSAGE).unwrap_or_default().to_owned(),
        }),
    }
}

/// The first value with this tag, at any depth.
pub fn find(item: &Item, tag: Tag) -> Option<&Value> {
    if item.tag == tag {
        Some(&item.value)
    } else {
        item.children().iter().find_map(|it| find(it, tag))
    }
}

pub fn text(item: &Item, tag: Tag) -> Option<&str> {
    if let Value::Text(text) = find(item, tag)? { Some(text) } else { None }
}

pub fn bytes(item: &Item, tag: Tag) -> Option<&[u8]> {
    if let Value::Bytes(bytes) = find(item, tag)? { Some(bytes) } else { None }
}
