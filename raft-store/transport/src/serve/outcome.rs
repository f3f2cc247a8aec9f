//! Converts a service's response, rejection or panic into the frame sent to the client.

use std::panic::AssertUnwindSafe;

use bytes::Bytes;
use futures_util::FutureExt;

use crate::error::PeerRejection;
use crate::frame::FrameKind;

pub(super) async fn outcome(
    call: impl Future<Output = Result<Bytes, PeerRejection>>,
) -> (FrameKind, Bytes) {
    match AssertUnwindSafe(call).catch_unwind().await {
        Ok(Ok(response)) => (FrameKind::Response, response),
        Ok(Err(rejected)) => rejection_frame(&rejected),
        Err(_) => (FrameKind::Failure, Bytes::new()),
    }
}

pub(super) fn rejection_frame(rejection: &PeerRejection) -> (FrameKind, Bytes) {
    (FrameKind::Rejection, postcard::to_vec(rejection).expect("strings encode").into())
}
