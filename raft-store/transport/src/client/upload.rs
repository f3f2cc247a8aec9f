//! Sends one upload on its own connection, only as fast as the receiver reads.

use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use tokio::time::timeout;

use crate::client::connection::outcome;
use crate::client::dial::Dialed;
use crate::error::{CallError, Lost, NotSent};
use crate::frame::Kind;
use crate::link::{Reader, Writer};
use crate::options::Pace;

/// How long to keep reading after a write error, in case the receiver sent a rejection before
/// closing.
const REFUSAL_WAIT: Duration = Duration::from_secs(1);

/// Sends an upload's header, chunks and end frame. Reads concurrently, because the receiver may
/// reject the upload at any time.
pub(crate) async fn send(
    dialed: Dialed,
    header: Bytes,
    body: impl Stream<Item = io::Result<Bytes>> + Send,
    pace: Pace,
) -> Result<Bytes, CallError> {
    let Dialed { mut reader, mut writer, frame_bytes_max, .. } = dialed;
    if header.len() > frame_bytes_max {
        return Err(NotSent::TooLarge { bytes: header.len(), max: frame_bytes_max }.into());
    }
    reader.silence_max = pace.answer.max(pace.chunk);
    let mut answer = pin!(answer(&mut reader));
    let sent = tokio::select! {
        biased;
        answer = &mut answer => return answer,
        sent = write(&mut writer, header, body, frame_bytes_max, pace.chunk) => sent,
    };
    match sent {
        Ok(()) => timeout(pace.answer, answer).await.unwrap_or_else(|_| Err(Lost::Deadline.into())),
        Err(lost @ Lost::Connection(_)) => {
            timeout(REFUSAL_WAIT, answer).await.unwrap_or_else(|_| Err(lost.into()))
        }
        Err(lost) => Err(lost.into()),
    }
}

async fn write(
    writer: &mut Writer,
    header: Bytes,
    body: impl Stream<Item = io::Result<Bytes>> + Send,
    frame_bytes_max: usize,
    patience: Duration,
) -> Result<(), Lost> {
    let mut body = pin!(body);
    put(writer, Kind::Header, &header, patience).await?;
    loop {
        let chunk = timeout(patience, body.next()).await.map_err(|_| Lost::Deadline)?;
        let Some(chunk) = chunk else { break };
        let chunk = chunk.map_err(|error| Lost::Source(error.to_string()))?;
        for piece in chunk.chunks(frame_bytes_max) {
            put(writer, Kind::Chunk, piece, patience).await?;
        }
    }
    put(writer, Kind::End, &[], patience).await
}

async fn put(
    writer: &mut Writer,
    kind: Kind,
    payload: &[u8],
    patience: Duration,
) -> Result<(), Lost> {
    let put = async {
        writer.put(0, kind, payload).await?;
        writer.flush().await
    };
    let put = timeout(patience, put).await.map_err(|_| Lost::Deadline)?;
    put.map_err(|error| Lost::Connection(error.to_string()))
}

async fn answer(reader: &mut Reader) -> Result<Bytes, CallError> {
    let frame = match reader.next().await {
        Ok(Some(frame)) => outcome(frame.kind, frame.payload),
        Ok(None) => {
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection"))
        }
        Err(error) => Err(error),
    };
    frame.unwrap_or_else(|error| Err(Lost::Connection(error.to_string()).into()))
}
