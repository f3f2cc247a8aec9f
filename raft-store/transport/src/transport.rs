//! How members reach one another and prove their keys.
//!
//! Lanes, calls, uploads and the roster's checks at each request are built on top and are the same
//! on every transport. Members use mutual TLS over TCP ([`crate::tls_transport`]). Tests can
//! replace it by one in memory.

use std::io;
use std::net::{IpAddr, SocketAddr};

use futures_util::future::BoxFuture;

use crate::lane::{Lane, NodeId};
use crate::link::{ByteStream, Link};

/// Which key a server must prove.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Expect {
    /// One that the roster has for this member.
    Member(NodeId),
    /// The caller checks the key afterwards.
    AnyKey,
}

pub(crate) trait Transport: Send + Sync + 'static {
    /// Opens a connection to an address. Nothing is proved yet.
    fn open<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>>;

    /// The hosts behind an address.
    fn resolve<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(async { Vec::new() })
    }

    /// The handshake of the side that calls. Fails unless the server proves the expected key.
    fn connect(
        &self,
        stream: Box<dyn ByteStream>,
        lane: Lane,
        expect: Expect,
    ) -> BoxFuture<'_, io::Result<Link>>;

    /// The handshake of the side that is called. Fails unless the roster admits the client's key to
    /// the lane that the client asks for.
    fn accept(&self, stream: Box<dyn ByteStream>) -> BoxFuture<'_, io::Result<Link>>;
}

/// Accepts connections, before their handshake.
pub trait Listener: Send + Sync {
    /// The next connection, and where it comes from.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>>;
}
