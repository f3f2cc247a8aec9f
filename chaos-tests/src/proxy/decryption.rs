//! Decrypts the connections between the test nodes, so that P5 can search their content.
//!
//! The proxy ends TLS on both sides, with each node's own identity key. This needs no help from the
//! server, so it also works with a release build.

use std::io;
use std::sync::Arc;

use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::{default_provider, sign::any_ecdsa_type};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{Acceptor, AlwaysResolvesServerRawPublicKeys};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName,
    Error, PeerIncompatible, ServerConfig, SignatureScheme,
};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, split,
};
use tokio::net::TcpStream;
use tokio::task::block_in_place;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use super::{CHUNK_BYTES, StreamObserver};

/// Provides the nodes' keys, and receives what the nodes send to each other.
pub(crate) trait PlaintextObserver: Send + Sync {
    /// Returns the node's private identity key in PKCS#8. It may block.
    fn identity_key(&self, node: usize) -> io::Result<Vec<u8>>;

    /// Returns an observer for one direction of a connection between two nodes.
    fn new_stream(self: Arc<Self>, nodes: [usize; 2]) -> StreamObserver;
}

/// Forwards a connection that `nodes[0]` opened to `nodes[1]`. Nothing passes unobserved.
pub(super) async fn relay(
    caller: DuplexStream,
    callee: &mut TcpStream,
    nodes: [usize; 2],
    observer: &Arc<dyn PlaintextObserver>,
) -> io::Result<()> {
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), caller).await?;
    let protocols: Vec<_> =
        handshake.client_hello().alpn().into_iter().flatten().map(<[u8]>::to_vec).collect();
    let [caller_key, callee_key] = block_in_place(|| nodes.map(|node| observer.identity_key(node)));

    let config = client_config(caller_key?, protocols.clone()).map_err(io::Error::other)?;
    let name = ServerName::from(callee.peer_addr()?.ip());
    let mut callee = TlsConnector::from(Arc::new(config)).connect(name, callee).await?;
    // The callee speaks first. If it rejects the caller's key, the caller must get the same alert.
    let denied = Error::AlertReceived(AlertDescription::AccessDenied);
    let verifier = match callee.fill_buf().await {
        Ok(_) => Verifier::Accept,
        Err(error) if error.get_ref().and_then(|cause| cause.downcast_ref()) == Some(&denied) => {
            Verifier::Reject
        }
        Err(error) => return Err(error),
    };
    let config = server_config(callee_key?, protocols, verifier).map_err(io::Error::other)?;
    let (caller_reads, caller_writes) = split(handshake.into_stream(Arc::new(config)).await?);
    let (callee_reads, callee_writes) = split(callee);
    let requests = copy(caller_reads, callee_writes, Arc::clone(observer).new_stream(nodes));
    let responses = copy(callee_reads, caller_writes, Arc::clone(observer).new_stream(nodes));
    tokio::try_join!(requests, responses).map(drop)
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut observe: StreamObserver,
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    while let len @ 1.. = from.read(&mut buffer).await? {
        observe(&buffer[..len]);
        to.write_all(&buffer[..len]).await?;
        to.flush().await?;
    }
    to.shutdown().await
}

fn client_config(key: Vec<u8>, protocols: Vec<Vec<u8>>) -> Result<ClientConfig, Error> {
    let mut config = ClientConfig::builder_with_provider(default_provider().into())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::Accept))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(raw_key(key)?)));
    config.alpn_protocols = protocols;
    Ok(config)
}

fn server_config(
    key: Vec<u8>,
    protocols: Vec<Vec<u8>>,
    verifier: Verifier,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(default_provider().into())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(raw_key(key)?)));
    config.alpn_protocols = protocols;
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn raw_key(pkcs8: Vec<u8>) -> Result<Arc<CertifiedKey>, Error> {
    let key = any_ecdsa_type(&PrivateKeyDer::Pkcs8(pkcs8.into()))?;
    let public_key = key.public_key().expect("an ECDSA key has a public key").to_vec();
    Ok(Arc::new(CertifiedKey::new(vec![public_key.into()], key)))
}

/// A fixed decision about a node's key. The proxy knows the nodes by their loopback addresses.
#[derive(Debug)]
enum Verifier {
    Accept,
    Reject,
}

impl Verifier {
    fn decide(&self) -> Result<(), Error> {
        match self {
            Self::Accept => Ok(()),
            Self::Reject => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.decide().map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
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
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.decide().map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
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
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
