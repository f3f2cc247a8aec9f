//! An in-process transport for tests, without sockets or TLS.
//!
//! In the handshake, each side sends its public key without proving ownership. As with TLS, the
//! handshake fails if a side's private key cannot sign, and cluster membership is checked.
//! Everything after the handshake is the same as over TLS.

use std::collections::HashMap;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use rustls::{AlertDescription, CertificateError, Error as TlsError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio_util::io::InspectWriter;

use crate::channel::Channel;
use crate::error::SetupError;
use crate::frame::invalid;
use crate::identity::{Identity, Roster};
use crate::link::{AuthenticatedLink, ByteStream};
use crate::options::Options;
use crate::peers::Peers;
use crate::transport::{ExpectedKey, Listener, Transport};

/// The buffer size of an in-memory connection, per direction.
const BUFFER_BYTES: usize = 64 << 10;
const ADMITTED: u8 = 1;
const REJECTED: u8 = 0;

type Connections = mpsc::UnboundedSender<Box<dyn ByteStream>>;

/// Maps addresses to listeners. Clones share them.
#[derive(Clone, Default)]
pub struct MemoryNetwork {
    listeners: Arc<Mutex<HashMap<String, Connections>>>,
    writes: Arc<AtomicUsize>,
}

/// Accepts in-memory connections. Dropping it frees its address.
pub struct MemoryListener(tokio::sync::Mutex<mpsc::UnboundedReceiver<Box<dyn ByteStream>>>);

struct MemoryTransport {
    network: MemoryNetwork,
    identity: Arc<dyn Identity>,
    roster: Arc<dyn Roster>,
}

impl MemoryNetwork {
    /// Listens on an address, which may be any text. Replaces an earlier listener.
    pub fn listen(&self, address: &str) -> MemoryListener {
        let (connections, queue) = mpsc::unbounded_channel();
        self.listeners().insert(address.to_owned(), connections);
        MemoryListener(tokio::sync::Mutex::new(queue))
    }

    /// Creates a node's endpoint on this in-memory network.
    pub fn peers(
        &self,
        identity: Arc<dyn Identity>,
        roster: Arc<dyn Roster>,
        options: Options,
    ) -> Result<Peers, SetupError> {
        let transport =
            MemoryTransport { network: self.clone(), identity, roster: Arc::clone(&roster) };
        Peers::with_transport(Arc::new(transport), roster, options)
    }

    /// Returns the number of writes on all connections. On a socket, each would be a system call.
    pub fn writes(&self) -> usize {
        self.writes.load(Ordering::Relaxed)
    }

    fn counted(&self, stream: DuplexStream) -> Box<dyn ByteStream> {
        let writes = Arc::clone(&self.writes);
        Box::new(InspectWriter::new(stream, move |_| {
            writes.fetch_add(1, Ordering::Relaxed);
        }))
    }

    fn listeners(&self) -> MutexGuard<'_, HashMap<String, Connections>> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for MemoryNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.listeners().keys()).finish()
    }
}

impl fmt::Debug for MemoryListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryListener")
    }
}

impl Listener for MemoryListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>> {
        Box::pin(async {
            let next = self.0.lock().await.recv().await;
            let stream =
                next.ok_or_else(|| io::Error::other("another listener has the address"))?;
            Ok((stream, (Ipv4Addr::LOCALHOST, 0).into()))
        })
    }
}

impl MemoryTransport {
    /// Returns the public key that this node would use in a handshake. Fails if that key cannot
    /// sign.
    fn key(&self) -> io::Result<Vec<u8>> {
        let delegate = self.identity.delegate();
        let key = delegate.as_deref().unwrap_or(&*self.identity);
        key.sign(b"handshake").map_err(io::Error::other)?;
        Ok(key.spki().to_vec())
    }
}

impl Transport for MemoryTransport {
    fn open<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>> {
        Box::pin(async move {
            let listener = self.network.listeners().get(address).cloned();
            let [near, far] =
                <[_; 2]>::from(duplex(BUFFER_BYTES)).map(|end| self.network.counted(end));
            let connection_refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            listener.ok_or_else(connection_refused)?.send(far).map_err(|_| connection_refused())?;
            Ok(near)
        })
    }

    fn connect(
        &self,
        mut stream: Box<dyn ByteStream>,
        channel: Channel,
        expect: ExpectedKey,
    ) -> BoxFuture<'_, io::Result<AuthenticatedLink>> {
        Box::pin(async move {
            let number = Channel::ALL
                .iter()
                .position(|one| *one == channel)
                .expect("every channel is listed");
            stream.write_u8(u8::try_from(number).expect("the channel number fits in u8")).await?;
            write_key(&mut stream, &self.key()?).await?;
            // Return the same errors as rustls, because `dial` uses them to recognize a rejection.
            if stream.read_u8().await? != ADMITTED {
                let alert = TlsError::AlertReceived(AlertDescription::AccessDenied);
                return Err(io::Error::other(alert));
            }
            let spki = read_key(&mut stream).await?;
            if matches!(expect, ExpectedKey::Member(node) if self.roster.node(&spki) != Some(node))
            {
                let wrong = CertificateError::ApplicationVerificationFailure;
                return Err(io::Error::other(TlsError::InvalidCertificate(wrong)));
            }
            Ok(AuthenticatedLink { channel, spki, stream })
        })
    }

    fn accept(
        &self,
        mut stream: Box<dyn ByteStream>,
    ) -> BoxFuture<'_, io::Result<AuthenticatedLink>> {
        Box::pin(async move {
            let number = usize::from(stream.read_u8().await?);
            let channel = *Channel::ALL.get(number).ok_or_else(|| invalid("unknown channel"))?;
            let spki = read_key(&mut stream).await?;
            if channel != Channel::Join && self.roster.node(&spki).is_none() {
                stream.write_u8(REJECTED).await?;
                return Err(invalid("the roster does not have this key"));
            }
            let key = self.key()?;
            stream.write_u8(ADMITTED).await?;
            write_key(&mut stream, &key).await?;
            Ok(AuthenticatedLink { channel, spki, stream })
        })
    }
}

async fn write_key(stream: &mut Box<dyn ByteStream>, spki: &[u8]) -> io::Result<()> {
    stream.write_u16(u16::try_from(spki.len()).expect("keys are short")).await?;
    stream.write_all(spki).await
}

async fn read_key(stream: &mut Box<dyn ByteStream>) -> io::Result<Vec<u8>> {
    let mut spki = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut spki).await?;
    Ok(spki)
}
