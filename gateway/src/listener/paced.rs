//! Applies backpressure to unauthenticated clients by reading their connections slowly.
//!
//! The HTTP/2 library decodes all received data at once, and a request takes only about twenty
//! bytes, so one large read could create many requests before any limit applies. Data left unread
//! stays in the kernel, and soon blocks the sender.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep_until};

use super::state::{ConnectionState, ReadPace};

const CHUNK_BYTES: usize = 256;

/// A stream that is read slowly while its client is unauthenticated and the listener is busy.
#[derive(Debug)]
pub struct PacedStream<S> {
    stream: S,
    state: Arc<ConnectionState>,
    pause: Option<Pin<Box<Sleep>>>,
    must_yield: bool,
}

impl<S> PacedStream<S> {
    pub(super) fn new(stream: S, state: Arc<ConnectionState>) -> Self {
        Self { stream, state, pause: None, must_yield: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PacedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.state.read_pace() {
            ReadPace::Unlimited => return Pin::new(&mut self.stream).poll_read(context, buffer),
            ReadPace::NotBefore(until) => {
                ready!(self.pause.insert(Box::pin(sleep_until(until))).as_mut().poll(context));
            }
            ReadPace::SmallChunks => {}
        }
        if std::mem::take(&mut self.must_yield) {
            // Yield after each small read, so that the server checks the requests received so far
            // against its limits before it reads more.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let mut chunk =
            ReadBuf::new(buffer.initialize_unfilled_to(CHUNK_BYTES.min(buffer.remaining())));
        ready!(Pin::new(&mut self.stream).poll_read(context, &mut chunk))?;
        let read = chunk.filled().len();
        buffer.advance(read);
        self.must_yield = true;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PacedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
