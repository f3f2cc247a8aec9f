//! Sends one upload on its own connection, only as fast as the receiver reads.

use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use tokio::time::timeout;

use crate::client::connection::outcome;
use crate::client::dial::DialedConnection;
use crate::error::{CallError, NotSent, ResponseLost};
use crate::frame::FrameKind;
use crate::link::{Reader, Writer};
use crate::options::UploadTimeouts;

/// How long to keep reading after a write error, in case the receiver sent a rejection before
/// closing.
const REJECTION_WAIT: Duration = Duration::from_secs(1);

/// The timeout applies to each piece of this size, so that a slow link does not count as stalled.
const PIECE_BYTES_MAX: usize = 64 << 10;

/// Sends an upload's header, chunks and end frame. Reads concurrently, because the receiver may
/// reject the upload at any time.
pub(crate) async fn send(
    dialed: DialedConnection,
    header: Bytes,
    body: impl Stream<Item = io::Result<Bytes>> + Send,
    timeouts: UploadTimeouts,
) -> Result<Bytes, CallError> {
    let DialedConnection { mut reader, mut writer, frame_bytes_max, .. } = dialed;
    if header.len() > frame_bytes_max {
        return Err(NotSent::TooLarge { bytes: header.len(), max: frame_bytes_max }.into());
    }
    // The receiver sends nothing during the upload, so only the writes can detect a stall.
    reader.idle_timeout = Duration::MAX;
    let mut response = pin!(read_response(&mut reader));
    let sent = tokio::select! {
        biased;
        response = &mut response => return response,
        sent = write(&mut writer, header, body, frame_bytes_max, timeouts.chunk) => sent,
    };
    match sent {
        Ok(()) => timeout(timeouts.response, response)
            .await
            .unwrap_or_else(|_| Err(ResponseLost::Deadline.into())),
        Err(lost @ ResponseLost::Connection(_)) => {
            timeout(REJECTION_WAIT, response).await.unwrap_or_else(|_| Err(lost.into()))
        }
        Err(lost) => Err(lost.into()),
    }
}

async fn write(
    writer: &mut Writer,
    header: Bytes,
    body: impl Stream<Item = io::Result<Bytes>> + Send,
    frame_bytes_max: usize,
    chunk_timeout: Duration,
) -> Result<(), ResponseLost> {
    let mut body = pin!(body);
    put(writer, FrameKind::Header, &header, chunk_timeout).await?;
    loop {
        let chunk =
            timeout(chunk_timeout, body.next()).await.map_err(|_| ResponseLost::Deadline)?;
        let Some(chunk) = chunk else { break };
        let chunk = chunk.map_err(|error| ResponseLost::Source(error.to_string()))?;
        for piece in chunk.chunks(frame_bytes_max.min(PIECE_BYTES_MAX)) {
            put(writer, FrameKind::Chunk, piece, chunk_timeout).await?;
        }
    }
    put(writer, FrameKind::End, &[], chunk_timeout).await
}

async fn put(
    writer: &mut Writer,
    kind: FrameKind,
    payload: &[u8],
    chunk_timeout: Duration,
) -> Result<(), ResponseLost> {
    let put = async {
        writer.write_frame(0, kind, payload).await?;
        writer.flush().await
    };
    let put = timeout(chunk_timeout, put).await.map_err(|_| ResponseLost::Deadline)?;
    put.map_err(|error| ResponseLost::Connection(error.to_string()))
}

async fn read_response(reader: &mut Reader) -> Result<Bytes, CallError> {
    let frame = match reader.next().await {
        Ok(Some(frame)) => outcome(frame.kind, frame.payload),
        Ok(None) => {
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection"))
        }
        Err(error) => Err(error),
    };
    frame.unwrap_or_else(|error| Err(ResponseLost::Connection(error.to_string()).into()))
}
