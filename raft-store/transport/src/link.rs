//! An authenticated connection: its lane, the key that the peer proved, and its bytes.

use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};

use crate::frame::{FrameReader, FrameWriter};
use crate::lane::Lane;

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for T {}

pub(crate) type Reader = FrameReader<ReadHalf<Box<dyn ByteStream>>>;
pub(crate) type Writer = FrameWriter<WriteHalf<Box<dyn ByteStream>>>;

pub(crate) struct Link {
    pub(crate) lane: Lane,
    /// The peer's public key.
    pub(crate) spki: Vec<u8>,
    pub(crate) stream: Box<dyn ByteStream>,
}
