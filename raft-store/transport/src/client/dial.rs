//! Connects to a peer, runs the handshake and waits for the server's `Welcome` frame.
//!
//! In TLS 1.3 the client finishes the handshake before the server has checked the client's key.
//! Without `Welcome`, the first request could be sent to a peer that is about to reject this node.

use std::io;

use rustls::{AlertDescription, CertificateError, Error as TlsError};
use tokio::io::split;
use tokio::time::timeout;

use crate::channel::Channel;
use crate::error::NotSent;
use crate::frame::{FrameKind, FrameReader, FrameWriter, Welcome, invalid};
use crate::last_seen::LastSeen;
use crate::link::{AuthenticatedLink, Reader, Writer};
use crate::local::LocalEndpoint;
use crate::options::Options;
use crate::transport::ExpectedKey;

pub(crate) struct DialedConnection {
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
    /// The server's authenticated public key.
    pub(crate) spki: Vec<u8>,
    pub(crate) frame_bytes_max: usize,
    pub(crate) calls_max: usize,
}

impl DialedConnection {
    /// Makes every read on this connection update the member's last-seen time.
    pub(crate) fn with_last_seen(self, last_seen: LastSeen) -> Self {
        Self { reader: self.reader.with_last_seen(Some(last_seen)), ..self }
    }
}

pub(crate) async fn dial(
    local: &LocalEndpoint,
    address: &str,
    channel: Channel,
    expect: ExpectedKey,
) -> Result<DialedConnection, NotSent> {
    let options = &local.options;
    let connect = timeout(options.connect_timeout, local.transport.open(address)).await;
    let stream =
        connect.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map_err(|error| {
            NotSent::Connect {
                address: address.into(),
                cause: error.to_string(),
                is_refused: error.kind() == io::ErrorKind::ConnectionRefused,
            }
        })?;
    let welcome = async {
        read_welcome(local.transport.connect(stream, channel, expect).await?, options).await
    };
    let dialed = timeout(options.handshake_timeout, welcome).await;
    let dialed = dialed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    dialed.map_err(|error| handshake_error(address, channel, &error))
}

async fn read_welcome(link: AuthenticatedLink, options: &Options) -> io::Result<DialedConnection> {
    let (read, write) = split(link.stream);
    let reader = FrameReader::new(read, options.frame_bytes_max, options.idle_timeout);
    let mut reader = reader.zeroize_for(link.channel);
    let first = reader
        .next()
        .await?
        .ok_or_else(|| invalid("the peer closed the connection before accepting it"))?;
    if first.kind != FrameKind::Welcome {
        return Err(invalid(&format!("expected a Welcome frame, got {:?}", first.kind)));
    }
    let welcome: Welcome = postcard::from_bytes(&first.payload)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(DialedConnection {
        reader,
        writer: FrameWriter::new(write).zeroize_for(link.channel),
        spki: link.spki,
        frame_bytes_max: options.frame_bytes_max.min(welcome.frame_bytes_max as usize),
        calls_max: options.calls_max.min(welcome.calls_max as usize),
    })
}

fn handshake_error(address: &str, channel: Channel, error: &io::Error) -> NotSent {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<TlsError>());
    if let Some(
        TlsError::AlertReceived(AlertDescription::NoApplicationProtocol)
        | TlsError::NoApplicationProtocol,
    ) = cause
    {
        NotSent::Version { address: address.into(), protocol: channel.protocol() }
    } else if let Some(TlsError::AlertReceived(AlertDescription::AccessDenied)) = cause {
        NotSent::NotAdmitted(address.into())
    } else if let Some(TlsError::InvalidCertificate(
        CertificateError::ApplicationVerificationFailure,
    )) = cause
    {
        NotSent::WrongKey(address.into())
    } else {
        NotSent::Handshake { address: address.into(), cause: error.to_string() }
    }
}
