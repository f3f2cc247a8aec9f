//! Discards the part of a request body that the handler did not read.
//!
//! Many clients write the whole request before they read the response. If the server closed the
//! connection early, they would never see its error. The rest is therefore read, up to a size and
//! time limit.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::EXPECT;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use tokio::time::timeout;

const BYTES_MAX: usize = 8 << 20;
const TIME_MAX: Duration = Duration::from_secs(5);

/// Receives the request body if the handler drops it before reading all of it.
pub(super) struct UnreadBody(Option<Arc<Mutex<Option<Incoming>>>>);

/// Returns the body for the handler, and a handle to any part that the handler leaves unread.
pub(super) fn track(body: Incoming, headers: &HeaderMap) -> (Body, UnreadBody) {
    if body.is_end_stream() {
        return (Body::empty(), UnreadBody(None));
    }
    let remainder = Arc::new(Mutex::new(None));
    // A client that sent `Expect: 100-continue` is not sending its body yet. Do not drain that
    // body, because reading it would tell the client to start sending.
    let is_sending = !headers.contains_key(EXPECT);
    let tracked = TrackedBody { body: Some(body), is_sending, remainder: Arc::clone(&remainder) };
    (Body::new(tracked), UnreadBody(Some(remainder)))
}

impl UnreadBody {
    pub(super) async fn discard(self) {
        let remainder = self
            .0
            .and_then(|remainder| remainder.lock().unwrap_or_else(PoisonError::into_inner).take());
        let Some(mut body) = remainder else { return };
        let mut bytes = 0;
        let _ = timeout(TIME_MAX, async {
            while let Some(Ok(frame)) = body.frame().await {
                bytes += frame.data_ref().map_or(0, Bytes::len);
                if bytes > BYTES_MAX {
                    return;
                }
            }
        })
        .await;
    }
}

struct TrackedBody {
    /// The request body, or `None` once it has ended.
    body: Option<Incoming>,
    /// The client is sending the body, and is not waiting for `100 Continue`.
    is_sending: bool,
    remainder: Arc<Mutex<Option<Incoming>>>,
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        if self.is_sending {
            let body = self.body.take().filter(|body| !body.is_end_stream());
            *self.remainder.lock().unwrap_or_else(PoisonError::into_inner) = body;
        }
    }
}

impl hyper::body::Body for TrackedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.is_sending = true;
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let polled = Pin::new(body).poll_frame(context);
        if matches!(polled, Poll::Ready(None | Some(Err(_)))) {
            self.body = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_default(Incoming::size_hint)
    }
}
