//! The production transport: mutual TLS over TCP.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use rustls::{CommonState, Error as TlsError};
use rustls_pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use crate::channel::Channel;
use crate::frame::invalid;
use crate::link::{AuthenticatedLink, ByteStream};
use crate::tls::TlsTransport;
use crate::transport::{ExpectedKey, Listener, Transport};

impl Listener for TcpListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>> {
        Box::pin(async {
            let (tcp, from) = connection_limiter::accept(self).await?;
            Ok((Box::new(tcp) as Box<dyn ByteStream>, from))
        })
    }
}

impl Transport for TlsTransport {
    fn open<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>> {
        Box::pin(async move {
            let tcp = TcpStream::connect(address).await?;
            tcp.set_nodelay(true)?;
            Ok(Box::new(tcp) as Box<dyn ByteStream>)
        })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(async move {
            lookup_host(address).await.into_iter().flatten().map(|resolved| resolved.ip()).collect()
        })
    }

    fn connect(
        &self,
        stream: Box<dyn ByteStream>,
        channel: Channel,
        expect: ExpectedKey,
    ) -> BoxFuture<'_, io::Result<AuthenticatedLink>> {
        Box::pin(async move {
            let config = self.client(channel, expect).map_err(io::Error::other)?;
            // rustls requires a server name, but it is unused: SNI is off, and the server is
            // verified by its key.
            let name = ServerName::try_from("peer.invalid").expect("a DNS name");
            let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
            let session = stream.get_ref().1;
            if !has_negotiated(session, channel) {
                return Err(io::Error::other(TlsError::NoApplicationProtocol));
            }
            Ok(AuthenticatedLink { channel, spki: peer_key(session)?, stream: Box::new(stream) })
        })
    }

    fn accept(&self, stream: Box<dyn ByteStream>) -> BoxFuture<'_, io::Result<AuthenticatedLink>> {
        Box::pin(async move {
            let start =
                LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
            let offered: Vec<Vec<u8>> =
                start.client_hello().alpn().into_iter().flatten().map(<[u8]>::to_vec).collect();
            let is_offered = |channel: &Channel| {
                offered.iter().any(|name| name == channel.protocol().as_bytes())
            };
            let Some(channel) = Channel::ALL.into_iter().find(is_offered) else {
                let names: Vec<_> =
                    offered.iter().map(|name| name.escape_ascii().to_string()).collect();
                let error =
                    format!("the peer offers {names:?}, this node speaks {:?}", Channel::ALL);
                // The client offered no supported ALPN protocol. Continue the handshake anyway, so
                // that rustls sends it the `no_application_protocol` alert. A client that offers no
                // ALPN at all would not trigger that alert, so it is just disconnected.
                if !offered.is_empty() {
                    let _ = start.into_stream(self.server(Channel::Raft)).await;
                }
                return Err(invalid(&error));
            };
            let stream = start.into_stream(self.server(channel)).await?;
            let session = stream.get_ref().1;
            if !has_negotiated(session, channel) {
                return Err(invalid("the handshake negotiated a different channel"));
            }
            Ok(AuthenticatedLink { channel, spki: peer_key(session)?, stream: Box::new(stream) })
        })
    }
}

fn has_negotiated(session: &CommonState, channel: Channel) -> bool {
    session.alpn_protocol() == Some(channel.protocol().as_bytes())
}

fn peer_key(session: &CommonState) -> io::Result<Vec<u8>> {
    let key = session.peer_certificates().and_then(|keys| keys.first());
    Ok(key.ok_or_else(|| invalid("the peer presented no key"))?.to_vec())
}
