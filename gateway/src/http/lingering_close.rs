//! Keeps reading from a connection after closing its sending side.
//!
//! An HTTP/2 client may still send requests until it reads the server's last GOAWAY frame. A closed
//! socket answers them with a TCP reset, and the client then fails before it reads the frame, which
//! would have told it that those requests are safe to retry.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// How long the client has to close its side of the connection.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// A stream whose shutdown discards input until the client closes too, or [`LINGER_TIMEOUT`] passes.
pub(super) struct LingeringClose<S> {
    stream: S,
    is_enabled: bool,
    /// Set once the sending side is closed.
    timeout: Option<Pin<Box<Sleep>>>,
}

impl<S> LingeringClose<S> {
    pub(super) fn new(stream: S, is_enabled: bool) -> Self {
        Self { stream, is_enabled, timeout: None }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LingeringClose<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for LingeringClose<S> {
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

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, is_enabled, timeout } = self.get_mut();
        if timeout.is_none() {
            ready!(Pin::new(&mut *stream).poll_shutdown(context))?;
        }
        if *is_enabled {
            let timeout = timeout.get_or_insert_with(|| Box::pin(sleep(LINGER_TIMEOUT)));
            let mut bytes = [0; 4096];
            while timeout.as_mut().poll(context).is_pending() {
                let mut discarded = ReadBuf::new(&mut bytes);
                let result = ready!(Pin::new(&mut *stream).poll_read(context, &mut discarded));
                if result.is_err() || discarded.filled().is_empty() {
                    break;
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_client_can_write_until_it_closes_too() {
        let (server, mut client) = duplex(16);
        let started_at = Instant::now();
        let closed = tokio::spawn(async { LingeringClose::new(server, true).shutdown().await });
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the sending side closes first");
        client.write_all(&[0; 100]).await.unwrap();
        drop(client);
        closed.await.unwrap().unwrap();
        assert_eq!(started_at.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_never_closes_delays_only_a_lingering_shutdown() {
        for (is_enabled, delay) in [(true, LINGER_TIMEOUT), (false, Duration::ZERO)] {
            let ((server, _client), started_at) = (duplex(16), Instant::now());
            LingeringClose::new(server, is_enabled).shutdown().await.unwrap();
            assert_eq!(started_at.elapsed(), delay);
        }
    }
}
