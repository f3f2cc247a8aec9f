//! A response body that keeps its request counted as in progress until the whole body is sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::{Body, Frame, SizeHint};

/// A response body that holds `guard` until the body is dropped.
pub(super) struct GuardedBody<B, H> {
    pub(super) body: B,
    #[expect(dead_code, reason = "held only to be dropped with the response body")]
    pub(super) guard: H,
}

impl<B: Body + Unpin, H: Unpin> Body for GuardedBody<B, H> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
