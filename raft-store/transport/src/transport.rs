//! The traits for opening and authenticating connections between members.
//!
//! Channels, calls, uploads and per-request membership checks are built on top of them. Production
//! uses mutual TLS over TCP ([`crate::tls_transport`]), and tests can use an in-memory transport.

use std::io;
use std::net::{IpAddr, SocketAddr};

use futures_util::future::BoxFuture;

use crate::channel::{Channel, NodeId};
use crate::link::{AuthenticatedLink, ByteStream};

/// Which public key the client accepts from the server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExpectedKey {
    /// Only a key that belongs to this member.
    Member(NodeId),
    /// Any key. The caller must check it after the handshake.
    AnyKey,
}

pub(crate) trait Transport: Send + Sync + 'static {
    /// Opens an unauthenticated connection to `address`.
    fn open<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>>;

    /// Resolves `address` to its IP addresses.
    fn resolve<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(async { Vec::new() })
    }

    /// Runs the client handshake. Fails unless the server authenticates with the expected key.
    fn connect(
        &self,
        stream: Box<dyn ByteStream>,
        channel: Channel,
        expect: ExpectedKey,
    ) -> BoxFuture<'_, io::Result<AuthenticatedLink>>;

    /// Runs the server handshake. Fails unless the client's key is allowed on the requested
    /// channel.
    fn accept(&self, stream: Box<dyn ByteStream>) -> BoxFuture<'_, io::Result<AuthenticatedLink>>;
}

/// Accepts connections, before their handshake.
pub trait Listener: Send + Sync {
    /// Accepts the next connection, and returns it with the remote address.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>>;
}
