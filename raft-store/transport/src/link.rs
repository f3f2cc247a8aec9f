//! An authenticated connection: its channel, the peer's public key and the byte stream.

use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};

use crate::channel::Channel;
use crate::frame::{FrameReader, FrameWriter};

/// A bidirectional stream that can carry a connection, such as a TCP socket.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for T {}

pub(crate) type Reader = FrameReader<ReadHalf<Box<dyn ByteStream>>>;
pub(crate) type Writer = FrameWriter<WriteHalf<Box<dyn ByteStream>>>;

pub(crate) struct AuthenticatedLink {
    pub(crate) channel: Channel,
    /// The peer's public key.
    pub(crate) spki: Vec<u8>,
    pub(crate) stream: Box<dyn ByteStream>,
}
