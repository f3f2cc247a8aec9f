//! The wire framing: `u32 length | u64 id | u8 kind | payload`, big-endian. The length excludes the
//! length field itself.

use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;
use zeroize::{Zeroize, Zeroizing};

use crate::channel::Channel;
use crate::last_seen::LastSeen;

const HEADER_BYTES: usize = 13;
const LENGTH_BYTES: usize = 4;
const BUFFER_BYTES: usize = 64 << 10;
/// Payloads up to this size are copied into one buffer, to share a TLS record and a write.
const COPIED_MAX: usize = 8 << 10;

/// The frame type. The numeric values are part of the wire format and must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// The server's first frame. It confirms that the client is accepted, and carries the server's
    /// limits.
    Welcome = 0,
    Request = 1,
    Response = 2,
    Rejection = 3,
    /// The server's request handler panicked, so the request may or may not have taken effect.
    Failure = 4,
    Ping = 5,
    Pong = 6,
    /// Graceful shutdown: the server reads no more requests. The frame's ID is that of the last
    /// request it accepted.
    Goodbye = 7,
    Header = 8,
    Chunk = 9,
    End = 10,
}

#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) id: u64,
    pub(crate) kind: FrameKind,
    pub(crate) payload: Bytes,
}

/// The server's limits on frame size and concurrent calls. It sends them in its first frame,
/// [`FrameKind::Welcome`].
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Welcome {
    pub(crate) frame_bytes_max: u32,
    pub(crate) calls_max: u32,
}

/// Reads frames from a stream. Payloads are normally zero-copy slices of the read buffer. Those
/// that may contain secrets are copied out, so that they can be zeroized.
#[derive(Debug)]
pub(crate) struct FrameReader<R> {
    stream: R,
    buffer: BytesMut,
    frame_bytes_max: usize,
    pub(crate) idle_timeout: Duration,
    wipes: bool,
    last_seen: Option<LastSeen>,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(stream: R, frame_bytes_max: usize, idle_timeout: Duration) -> Self {
        let buffer = BytesMut::with_capacity(BUFFER_BYTES);
        Self { stream, buffer, frame_bytes_max, idle_timeout, wipes: false, last_seen: None }
    }

    /// Enables zeroization if the channel carries credentials or plaintext. Each payload is then
    /// zeroized in the read buffer as soon as it is copied out, and the copy is zeroized on drop.
    pub(crate) fn zeroize_for(self, channel: Channel) -> Self {
        Self { wipes: channel.carries_secrets(), ..self }
    }

    /// Sets the timestamp that tracks when data last arrived from this peer. Every successful read
    /// updates it.
    pub(crate) fn with_last_seen(self, last_seen: Option<LastSeen>) -> Self {
        Self { last_seen, ..self }
    }

    #[cfg(test)]
    pub(crate) fn stream(&self) -> &R {
        &self.stream
    }

    /// The next frame, or `None` if the peer closed the connection between two frames. Safe to
    /// cancel.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Frame>> {
        loop {
            let missing = match self.parse()? {
                Ok(frame) => return Ok(Some(frame)),
                Err(missing) => missing,
            };
            // Memory is reserved only as bytes arrive: the claimed length may be wrong.
            self.buffer.reserve(missing.clamp(BUFFER_BYTES / 4, 1 << 20));
            let read = timeout(self.idle_timeout, self.stream.read_buf(&mut self.buffer)).await;
            match read {
                Err(_) => {
                    return Err(io::Error::new(
                        io::ErrorKind::TimedOut,
                        "timed out waiting for data from the peer",
                    ));
                }
                Ok(Err(error)) => return Err(error),
                Ok(Ok(0)) if self.buffer.is_empty() => return Ok(None),
                Ok(Ok(0)) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(Ok(_)) => {
                    if let Some(last_seen) = &self.last_seen {
                        last_seen.touch();
                    }
                }
            }
        }
    }

    /// Parses a frame from the buffer, or returns how many more bytes are needed.
    fn parse(&mut self) -> io::Result<Result<Frame, usize>> {
        let Some(mut head) = self.buffer.get(..HEADER_BYTES) else {
            return Ok(Err(HEADER_BYTES - self.buffer.len()));
        };
        let length = head.get_u32() as usize;
        let id = head.get_u64();
        let kind = FrameKind::parse(head.get_u8())?;
        let bytes = length
            .checked_sub(HEADER_BYTES - LENGTH_BYTES)
            .ok_or_else(|| invalid("the frame is shorter than its header"))?;
        if bytes > self.frame_bytes_max {
            return Err(invalid(&format!(
                "a frame of {bytes} bytes exceeds the limit of {}",
                self.frame_bytes_max
            )));
        }
        if self.buffer.len() < HEADER_BYTES + bytes {
            return Ok(Err(HEADER_BYTES + bytes - self.buffer.len()));
        }
        self.buffer.advance(HEADER_BYTES);
        let mut arrived = self.buffer.split_to(bytes);
        let payload = if self.wipes {
            let payload = Zeroizing::new(arrived.to_vec());
            arrived.zeroize();
            Bytes::from_owner(payload)
        } else {
            arrived.freeze()
        };
        Ok(Ok(Frame { id, kind, payload }))
    }
}

/// Writes frames, coalescing small ones. Not cancel-safe: a partly written frame corrupts the
/// stream.
#[derive(Debug)]
pub(crate) struct FrameWriter<W> {
    stream: W,
    buffer: BytesMut,
    wipes: bool,
}

impl<W: AsyncWrite + Unpin> FrameWriter<W> {
    pub(crate) fn new(stream: W) -> Self {
        Self { stream, buffer: BytesMut::with_capacity(BUFFER_BYTES), wipes: false }
    }

    /// Zeroizes the write buffer after each write if the channel carries credentials or plaintext.
    pub(crate) fn zeroize_for(self, channel: Channel) -> Self {
        Self { wipes: channel.carries_secrets(), ..self }
    }

    /// Writes a frame. It may stay in the buffer until [`Self::flush`].
    pub(crate) async fn write_frame(
        &mut self,
        id: u64,
        kind: FrameKind,
        payload: &[u8],
    ) -> io::Result<()> {
        let length = u32::try_from(payload.len() + HEADER_BYTES - LENGTH_BYTES)
            .map_err(|_| invalid("the frame length does not fit in 32 bits"))?;
        self.buffer.put_u32(length);
        self.buffer.put_u64(id);
        self.buffer.put_u8(kind as u8);
        if payload.len() <= COPIED_MAX {
            self.buffer.put_slice(payload);
            if self.buffer.len() < BUFFER_BYTES - COPIED_MAX {
                return Ok(());
            }
            return self.drain().await;
        }
        self.drain().await?;
        self.stream.write_all(payload).await
    }

    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        self.drain().await?;
        self.stream.flush().await
    }

    /// Flushes and closes the writing side.
    pub(crate) async fn finish(&mut self) -> io::Result<()> {
        self.flush().await?;
        self.stream.shutdown().await
    }

    async fn drain(&mut self) -> io::Result<()> {
        self.stream.write_all(&self.buffer).await?;
        if self.wipes {
            self.buffer.zeroize();
        }
        self.buffer.clear();
        Ok(())
    }
}

impl FrameKind {
    fn parse(byte: u8) -> io::Result<Self> {
        Ok(match byte {
            0 => Self::Welcome,
            1 => Self::Request,
            2 => Self::Response,
            3 => Self::Rejection,
            4 => Self::Failure,
            5 => Self::Ping,
            6 => Self::Pong,
            7 => Self::Goodbye,
            8 => Self::Header,
            9 => Self::Chunk,
            10 => Self::End,
            _ => return Err(invalid(&format!("unknown frame kind {byte}"))),
        })
    }
}

pub(crate) fn invalid(description: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, description)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(5);

    #[tokio::test]
    async fn frames_survive_any_fragmentation() {
        let sent: Vec<(u64, Vec<u8>)> = [0, 1, 100, COPIED_MAX, COPIED_MAX + 1, BUFFER_BYTES * 3]
            .map(|n| (n as u64, vec![7; n]))
            .into();
        let mut wire = FrameWriter::new(Vec::new());
        for (id, payload) in &sent {
            wire.write_frame(*id, FrameKind::Request, payload).await.unwrap();
        }
        wire.flush().await.unwrap();
        for piece in [1, 13, 4096, usize::MAX] {
            let (mut near, far) = tokio::io::duplex(1 << 20);
            let mut reader = FrameReader::new(far, BUFFER_BYTES * 3, LONG);
            for bytes in wire.stream.chunks(piece.min(wire.stream.len())) {
                near.write_all(bytes).await.unwrap();
            }
            drop(near);
            for (id, payload) in &sent {
                let frame = reader.next().await.unwrap().unwrap();
                assert_eq!((frame.id, frame.kind), (*id, FrameKind::Request), "pieces of {piece}");
                assert!(frame.payload == payload[..], "payload {id}, pieces of {piece}");
            }
            assert!(reader.next().await.unwrap().is_none());
        }
    }

    #[tokio::test]
    async fn malformed_frame_is_an_error() {
        let long = [0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1];
        let short = [0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 1, 1];
        let kind = [0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1, 99];
        let cut = [0, 0, 0, 10, 0, 0, 0, 0, 0, 0, 0, 1, 1];
        for bytes in [long, short, kind, cut] {
            let error = FrameReader::new(&bytes[..], 100, LONG).next().await;
            assert!(error.is_err(), "{bytes:?} read as {error:?}");
        }
    }
}
