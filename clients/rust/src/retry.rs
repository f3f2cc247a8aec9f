//! Node selection and retries.
//!
//! - If a node responds with 503 or 429, or accepts no connection, the request had no effect, and
//!   the client tries the next node at once. A proxy's 502, 503 or 504 leaves the outcome unknown.
//! - The client pauses only after trying every node. The first pauses are shorter than
//!   `Retry-After`, because a new leader is usually elected within a second.
//! - A 429 caused by an invalid credential ends the call once every node was tried.
//! - A request that gets no response is retried if that is safe ([`Repeat`]).
//! - One address may be a load balancer for many nodes. After no response, or an error that another
//!   node might not have, the next attempt opens a new connection.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use wire::{Code, Problem};

use crate::attempt_error::{AttemptError, classify_error};
use crate::formats::random;
use crate::{Client, Error, Repeat, Request, Response, namespace};

pub(crate) const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// The response size limit, well above the largest response that the API sends.
const RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The results of trying each node once.
#[derive(Default)]
struct RetryRound {
    /// The most recent retryable error response.
    error_response: Option<Response>,
    failures: Vec<(usize, AttemptError)>,
    /// Whether any attempt so far may have been applied by the cluster, including attempts from
    /// earlier passes over the nodes.
    maybe_done: bool,
}

impl RetryRound {
    /// Returns the response to give to the caller. A 401 or 403 is changed to `outcome_unknown` if
    /// an earlier attempt may have been applied: a request that revokes the caller's own token
    /// would succeed once, and then be denied on retry.
    fn final_response(&self, response: Response) -> Response {
        let is_denied =
            [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status);
        if self.maybe_done && is_denied { into_outcome_unknown(response) } else { response }
    }

    /// Returns whether retrying is pointless, because the credential is invalid or TLS trust failed
    /// on every node.
    fn is_fatal(&self) -> bool {
        if let Some(response) = &self.error_response {
            return response.is_auth_throttled();
        }
        !self.failures.is_empty()
            && self
                .failures
                .iter()
                .all(|(_, failure)| matches!(failure, AttemptError::NotTrusted(_)))
    }
}

impl Client {
    /// Sends a request, retrying until a response is final or the deadline passes. Does not renew
    /// the credential.
    pub(crate) async fn send_until(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, Error> {
        if let Some(index) = self.pinned {
            return match self.attempt(index, request, deadline).await {
                Ok(response) => Ok(response),
                Err(failure) => Err(self.unreachable(&[(index, failure)], false)),
            };
        }
        let mut backoff = INITIAL_BACKOFF;
        let mut round = RetryRound::default();
        loop {
            let before = std::mem::take(&mut round);
            round.maybe_done = before.maybe_done;
            if let Some(outcome) = self.try_all(request, deadline, &mut round).await {
                return outcome;
            }
            // If no node responded in this pass over the nodes, keep the error response from the
            // previous pass, which is more informative than a timeout.
            round.error_response = round.error_response.take().or(before.error_response);
            if round.failures.is_empty() {
                // The deadline can expire before this pass over the nodes makes any attempt. Report
                // the previous pass's failures in that case.
                round.failures = before.failures;
            }
            let wake = Instant::now() + retry_delay(round.error_response.as_ref(), backoff);
            if round.is_fatal() || wake >= deadline {
                return match round.error_response {
                    Some(response) if round.maybe_done => Ok(into_outcome_unknown(response)),
                    Some(response) => Ok(response),
                    None => Err(self.unreachable(&round.failures, round.maybe_done)),
                };
            }
            sleep_until(wake).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Sends the request to each node in turn, until it gets a response or error that should not be
    /// retried. Returns `None` if the nodes or the time run out first.
    async fn try_all(
        &self,
        request: &Request,
        deadline: Instant,
        round: &mut RetryRound,
    ) -> Option<Result<Response, Error>> {
        let Ok(_permit) = timeout_at(deadline, self.in_flight.acquire()).await else {
            let reason = "the client had too many other requests in flight".to_owned();
            let node = self.preferred_node.load(Ordering::Relaxed);
            round.failures.push((node, AttemptError::NotSent(reason)));
            return None;
        };
        let balancer = self.balancer.as_deref().filter(|_| request.is_operation());
        let mut untried: Vec<usize> = self.node_order().collect();
        while !untried.is_empty() && Instant::now() < deadline {
            let active = balancer.and_then(|balancer| balancer.begin(&untried));
            let index = active.as_ref().map_or(untried[0], |active| active.node);
            untried.retain(|&other| other != index);
            let outcome = self.attempt(index, request, deadline).await;
            if let Some(active) = active {
                active.finish(outcome.as_ref().is_ok_and(is_from_healthy_node));
            }
            match outcome {
                Ok(response) => match retry_decision(&response) {
                    RetryDecision::Done => {
                        // Stale reads would go back in time if they followed the operations.
                        if balancer.is_none() {
                            self.preferred_node.store(index, Ordering::Relaxed);
                        }
                        return Some(Ok(round.final_response(response)));
                    }
                    RetryDecision::TryNext => round.error_response = Some(response),
                    RetryDecision::MaybeDone if request.repeat == Repeat::Never => {
                        return Some(Ok(response));
                    }
                    RetryDecision::MaybeDone => {
                        round.maybe_done |= request.repeat != Repeat::Freely;
                        round.error_response = Some(response);
                    }
                },
                Err(failure) => {
                    let unknown = matches!(failure, AttemptError::Unknown(_));
                    round.maybe_done |= unknown && request.repeat != Repeat::Freely;
                    round.failures.push((index, failure));
                    if unknown && request.repeat == Repeat::Never {
                        return Some(Err(self.unreachable(&round.failures, round.maybe_done)));
                    }
                }
            }
        }
        None
    }

    /// Returns the indexes of all nodes in the order to try them, starting with the one that
    /// responded last.
    pub(crate) fn node_order(&self) -> impl Iterator<Item = usize> + use<> {
        let first = self.preferred_node.load(Ordering::Relaxed);
        let count = self.nodes.len();
        (0..count).map(move |step| (first + step) % count)
    }

    async fn attempt(
        &self,
        index: usize,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let limit = self.attempt_timeout.min(deadline.saturating_duration_since(Instant::now()));
        let mut message = self.build_http_request(index, request)?;
        let connection = capture_connection(&mut message);
        let exchange =
            async { read_response(&self.nodes[index], self.send_http(message).await?).await };
        let outcome = timeout(limit, exchange).await.unwrap_or_else(|_| Err(timed_out(limit)));
        let discard_connection = match &outcome {
            Ok(response) => should_reconnect(response),
            Err(AttemptError::Unknown(_)) => true,
            Err(AttemptError::NotSent(_) | AttemptError::NotTrusted(_)) => false,
        };
        if discard_connection && let Some(connection) = &*connection.connection_metadata() {
            connection.poison();
        }
        outcome
    }

    /// Sends a request to one node and waits for the response headers.
    pub(crate) async fn start_request(
        &self,
        index: usize,
        request: &Request,
    ) -> Result<http::Response<Incoming>, AttemptError> {
        self.send_http(self.build_http_request(index, request)?).await
    }

    async fn send_http(
        &self,
        message: http::Request<Full<Bytes>>,
    ) -> Result<http::Response<Incoming>, AttemptError> {
        self.http.current().request(message).await.map_err(|error| classify_error(&error))
    }

    fn build_http_request(
        &self,
        index: usize,
        request: &Request,
    ) -> Result<http::Request<Full<Bytes>>, AttemptError> {
        let address = &self.nodes[index];
        let path = namespace::path_in(self.namespace_name(), &request.path);
        let uri: Uri = format!("{address}{path}")
            .parse()
            .map_err(|error| AttemptError::NotSent(format!("{}: {error}", request.path)))?;
        let mut message = http::Request::new(Full::new(request.body.clone()));
        *message.method_mut() = request.method.clone();
        *message.uri_mut() = uri;
        message.headers_mut().extend(self.headers.clone());
        if let Some(prefix) = &self.request_id_prefix {
            let unique =
                random::<16>().map_err(|error| AttemptError::NotSent(error.to_string()))?;
            let id = format!("{prefix}.{}", hex::encode(unique));
            let id = id.parse().expect("the prefix is visible ASCII");
            message.headers_mut().insert(wire::header::REQUEST_ID, id);
        }
        message.headers_mut().extend(request.headers.clone());
        Ok(message)
    }

    /// Builds the error for a call that no node responded to. `maybe_done` means that an earlier
    /// attempt may have applied the change.
    pub(crate) fn unreachable(
        &self,
        failures: &[(usize, AttemptError)],
        mut maybe_done: bool,
    ) -> Error {
        let tried = failures.iter().map(|(index, failure)| {
            let (AttemptError::NotSent(reason)
            | AttemptError::NotTrusted(reason)
            | AttemptError::Unknown(reason)) = failure;
            maybe_done |= matches!(failure, AttemptError::Unknown(_));
            format!("{}: {reason}", self.nodes[*index])
        });
        let tried = tried.collect();
        Error::Unreachable { tried, maybe_done }
    }
}

pub(crate) fn timed_out(limit: Duration) -> AttemptError {
    AttemptError::Unknown(format!("no answer within {limit:.1?}"))
}

/// Reads a response body to its end.
pub(crate) async fn read_response(
    address: &str,
    response: http::Response<Incoming>,
) -> Result<Response, AttemptError> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| AttemptError::Unknown(format!("the response was truncated: {error}")))?
        .to_bytes();
    let status = head.status;
    let headers = head.headers;
    Ok(Response { status, headers, body, address: address.to_owned() })
}

/// Whether to retry, based on a response's status.
pub(crate) enum RetryDecision {
    /// The response is final: do not retry.
    Done,
    /// The request had no effect, and may succeed on the next node.
    TryNext,
    /// The request may or may not have taken effect.
    MaybeDone,
}

pub(crate) fn retry_decision(response: &Response) -> RetryDecision {
    match response.status {
        StatusCode::TOO_MANY_REQUESTS => RetryDecision::TryNext,
        StatusCode::SERVICE_UNAVAILABLE if is_from_node(response) => RetryDecision::TryNext,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            RetryDecision::MaybeDone
        }
        _ => RetryDecision::Done,
    }
}

/// Returns whether a response shows that its node can serve. A 429 does, because quotas apply to
/// all nodes alike.
fn is_from_healthy_node(response: &Response) -> bool {
    !response.status.is_server_error()
}

/// Returns whether a 503 came from a cluster node, which guarantees that the request had no effect.
/// A proxy's 503 does not: the proxy may have forwarded the request before its connection broke.
fn is_from_node(response: &Response) -> bool {
    response.headers.contains_key(wire::header::NODE)
        || response.problem().is_some_and(|problem| problem.status == response.status.as_u16())
}

/// Returns whether the response means that this node cannot serve, but another one might.
fn should_reconnect(response: &Response) -> bool {
    let code = || response.problem().map(|problem| problem.code);
    response.status == StatusCode::SERVICE_UNAVAILABLE
        && matches!(code(), Some(Code::NoLeader | Code::ShuttingDown))
}

/// How long to pause after every node was tried. After 429 the client waits for the whole `Retry-After`.
pub(crate) fn retry_delay(error_response: Option<&Response>, backoff: Duration) -> Duration {
    let Some(response) = error_response else { return backoff };
    let retry_after = Duration::from_secs(response.retry_after_s().unwrap_or(1));
    if response.status == StatusCode::TOO_MANY_REQUESTS {
        retry_after.max(backoff)
    } else {
        backoff.min(retry_after)
    }
    .max(INITIAL_BACKOFF)
}

/// Replaces a response with `outcome_unknown`, for when the last attempt had no effect but an
/// earlier one may have.
fn into_outcome_unknown(mut response: Response) -> Response {
    let last = response.problem();
    let mut problem = Problem::new(Code::OutcomeUnknown).detail(match &last {
        Some(last) => format!("an earlier attempt may have succeeded; the last one: {last}"),
        None => "an earlier attempt may have succeeded".to_owned(),
    });
    problem.request_id = last.and_then(|last| last.request_id);
    response.status = StatusCode::GATEWAY_TIMEOUT;
    response.body =
        Bytes::from(serde_json::to_vec(&problem).expect("a `Problem` always serializes"));
    response
}
