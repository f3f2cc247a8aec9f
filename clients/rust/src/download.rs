//! Streams responses that are too large to hold in memory.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{Instant, sleep_until, timeout};

use crate::request::Head;
use crate::retry::{
    PAUSE_FIRST, PAUSE_MAX, RetryDecision, read_response, retry_decision, retry_delay, timed_out,
};
use crate::{Client, Error, Request, Response};

/// How long to wait for the response headers. The node first builds the whole file, which is slow
/// for a large state. A dead node is detected sooner, at the connection level.
const HEADER_TIMEOUT: Duration = Duration::from_mins(11);
/// The maximum wait between two chunks of the response body.
const CHUNK_TIMEOUT: Duration = Duration::from_mins(1);

/// A streaming response from one node.
#[derive(Debug)]
pub struct Download {
    head: Head,
    length: Option<u64>,
    received: u64,
    body: Incoming,
    address: String,
}

impl Client {
    /// Sends a request and returns its response as a stream. A stream that fails midway is not
    /// retried, because the caller may have consumed part of it.
    pub async fn download(&self, mut request: Request) -> Result<Download, Error> {
        let give_up = Instant::now() + self.deadline;
        let session = self.authenticate(&mut request, give_up).await?;
        let mut outcome = self.download_until(&request, give_up).await?;
        if let Err(response) = &outcome
            && self.reauthenticate(session, &mut request, response, give_up).await?
        {
            outcome = self.download_until(&request, give_up).await?;
        }
        outcome.map_err(|response| response.to_error())
    }

    /// Tries the nodes until a download starts or the deadline passes. The inner error is a
    /// non-success response.
    async fn download_until(
        &self,
        request: &Request,
        give_up: Instant,
    ) -> Result<Result<Download, Response>, Error> {
        let mut pause = PAUSE_FIRST;
        loop {
            let (mut refused, mut failures): (Option<Response>, _) = (None, Vec::new());
            for index in self.pinned.map_or_else(|| self.order().collect(), |index| vec![index]) {
                let begun = timeout(HEADER_TIMEOUT, self.begin(index, request)).await;
                let answer = match begun.unwrap_or_else(|_| Err(timed_out(HEADER_TIMEOUT))) {
                    Ok(answer) if answer.status().is_success() => {
                        self.preferred_node.store(index, Ordering::Relaxed);
                        return Ok(Ok(Download::new(answer, self.nodes[index].clone())));
                    }
                    Ok(answer) => {
                        timeout(self.attempt_timeout, read_response(&self.nodes[index], answer))
                            .await
                            .unwrap_or_else(|_| Err(timed_out(self.attempt_timeout)))
                    }
                    Err(failure) => Err(failure),
                };
                match answer {
                    Ok(response) => match retry_decision(&response) {
                        RetryDecision::Done => return Ok(Err(response)),
                        RetryDecision::TryNext | RetryDecision::MaybeDone => {
                            refused = Some(response)
                        }
                    },
                    Err(failure) => failures.push((index, failure)),
                }
            }
            let wake = Instant::now() + retry_delay(refused.as_ref(), pause);
            let is_hopeless = refused.as_ref().is_some_and(Response::is_auth_throttled);
            if wake >= give_up || self.pinned.is_some() || is_hopeless {
                return refused.map(Err).ok_or_else(|| self.unreachable(&failures, false));
            }
            sleep_until(wake).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

impl Download {
    fn new(answer: http::Response<Incoming>, address: String) -> Self {
        let head = Head::from_headers(answer.headers());
        let length = answer.headers().get(http::header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        Self { head, length, received: 0, body: answer.into_body(), address }
    }

    /// Returns the response's API headers.
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// Returns the response's `Content-Length`, if it has one.
    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Returns the next chunk, or `None` when the response is complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let broken = |what: String| Error::Protocol { address: self.address.clone(), what };
            let frame = timeout(CHUNK_TIMEOUT, self.body.frame()).await;
            let frame =
                frame.map_err(|_| broken(format!("no data arrived for {CHUNK_TIMEOUT:?}")))?;
            match frame {
                Some(Ok(frame)) => {
                    // Skip non-data frames: the API sends no HTTP trailers.
                    let Ok(piece) = frame.into_data() else { continue };
                    self.received += piece.len() as u64;
                    return Ok(Some(piece));
                }
                Some(Err(error)) => {
                    return Err(broken(format!("the response was truncated: {error}")));
                }
                None if self.length.is_some_and(|length| length != self.received) => {
                    return Err(broken(format!(
                        "the response was truncated after {} bytes",
                        self.received
                    )));
                }
                None => return Ok(None),
            }
        }
    }
}
