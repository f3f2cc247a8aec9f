//! Converts a service's response, rejection or panic into the frame sent to the client.

use std::panic::AssertUnwindSafe;

use bytes::Bytes;
use futures_util::FutureExt;

use crate::error::Refusal;
use crate::frame::Kind;

pub(super) async fn outcome(call: impl Future<Output = Result<Bytes, Refusal>>) -> (Kind, Bytes) {
    match AssertUnwindSafe(call).catch_unwind().await {
        Ok(Ok(answer)) => (Kind::Answer, answer),
        Ok(Err(refused)) => refusal(&refused),
        Err(_) => (Kind::Failure, Bytes::new()),
    }
}

pub(super) fn refusal(refusal: &Refusal) -> (Kind, Bytes) {
    (Kind::Refusal, postcard::to_stdvec(refusal).expect("strings encode").into())
}
