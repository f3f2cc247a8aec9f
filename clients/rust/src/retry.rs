//! Which node a request goes to, and when it is sent again.
//!
//! - A node that answers 503 or 429, or accepts no connection, did nothing. The client tries the next
//!   node at once. The 502, 503 and 504 of a proxy say nothing of the node behind it. It pauses only after it has tried every node. The first pauses are shorter than
//!   `Retry-After`, because a new leader is usually elected within a second.
//! - A 429 that stands for a wrong credential ends the call when every node was tried.
//! - A request without an answer is repeated when that is safe ([`Repeat`]).
//! - One address may stand for many nodes, each behind its own connections. After no answer, or after an
//!   answer that another node might serve, the next attempt opens a new connection.

use std::error::Error as _;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use tokio::time::{Instant, sleep_until, timeout};
use wire::{Code, Problem};

use crate::{Client, Error, Repeat, Request, Response, namespace};

pub(crate) const PAUSE_FIRST: Duration = Duration::from_millis(50);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Far above the longest answer of the API.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Why an attempt has no answer.
pub(crate) enum Failure {
    /// The request was not sent: nothing happened.
    NotSent(String),
    /// The client does not trust the server, or the reverse. Waiting does not help.
    NotTrusted(String),
    /// The request was sent: a change may have happened.
    Unknown(String),
}

/// What one attempt at every node brought.
#[derive(Default)]
struct Round {
    /// The last answer that is not final.
    refused: Option<Response>,
    failures: Vec<(usize, Failure)>,
    /// Whether an attempt, of this round or an earlier one, may have made the change.
    maybe_done: bool,
}

impl Round {
    /// A final answer. An earlier attempt may have revoked the token of this one.
    fn answer(&self, response: Response) -> Response {
        let barred = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status);
        if self.maybe_done && barred { unknown_after_all(response) } else { response }
    }

    /// Whether no node is trusted or the credential is wrong, so that waiting does not help.
    fn is_hopeless(&self) -> bool {
        if let Some(response) = &self.refused {
            return response.refuses_the_credential();
        }
        !self.failures.is_empty()
            && self.failures.iter().all(|(_, failure)| matches!(failure, Failure::NotTrusted(_)))
    }
}

impl Client {
    /// Sends a request with the credential that it has, until a response is final or the time is up.
    pub(crate) async fn send_until(
        &self,
        request: &Request,
        give_up: Instant,
    ) -> Result<Response, Error> {
        if let Some(index) = self.pinned {
            return match self.attempt(index, request, give_up).await {
                Ok(response) => Ok(response),
                Err(failure) => Err(self.unreachable(&[(index, failure)], false)),
            };
        }
        let mut pause = PAUSE_FIRST;
        let mut round = Round::default();
        loop {
            let before = std::mem::take(&mut round);
            round.maybe_done = before.maybe_done;
            if let Some(outcome) = self.try_all(request, give_up, &mut round).await {
                return outcome;
            }
            // A node that refused and now is silent says more than one that never answered.
            round.refused = round.refused.take().or(before.refused);
            if round.failures.is_empty() {
                // The pause took the time that was left.
                round.failures = before.failures;
            }
            let wake = Instant::now() + wait(round.refused.as_ref(), pause);
            if round.is_hopeless() || wake >= give_up {
                return match round.refused {
                    Some(response) if round.maybe_done => Ok(unknown_after_all(response)),
                    Some(response) => Ok(response),
                    None => Err(self.unreachable(&round.failures, round.maybe_done)),
                };
            }
            sleep_until(wake).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Tries one node after another until an answer is final. `None`: another round may succeed.
    async fn try_all(
        &self,
        request: &Request,
        give_up: Instant,
        round: &mut Round,
    ) -> Option<Result<Response, Error>> {
        for index in self.order() {
            if Instant::now() >= give_up {
                break;
            }
            match self.attempt(index, request, give_up).await {
                Ok(response) => match after(&response) {
                    After::Done => {
                        self.good.store(index, Ordering::Relaxed);
                        return Some(Ok(round.answer(response)));
                    }
                    After::TryNext => round.refused = Some(response),
                    After::MaybeDone if request.repeat == Repeat::Never => {
                        return Some(Ok(response));
                    }
                    After::MaybeDone => {
                        round.maybe_done |= request.repeat != Repeat::Freely;
                        round.refused = Some(response);
                    }
                },
                Err(failure) => {
                    let unknown = matches!(failure, Failure::Unknown(_));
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

    /// All addresses, beginning with the one that answered last.
    pub(crate) fn order(&self) -> impl Iterator<Item = usize> + use<> {
        let (first, count) = (self.good.load(Ordering::Relaxed), self.nodes.len());
        (0..count).map(move |step| (first + step) % count)
    }

    async fn attempt(
        &self,
        index: usize,
        request: &Request,
        give_up: Instant,
    ) -> Result<Response, Failure> {
        let limit = self.attempt_timeout.min(give_up.saturating_duration_since(Instant::now()));
        let mut message = self.message(index, request)?;
        let connection = capture_connection(&mut message);
        let exchange = async { whole(&self.nodes[index], self.ask(message).await?).await };
        let outcome = timeout(limit, exchange).await.unwrap_or_else(|_| Err(late(limit)));
        let leave = match &outcome {
            Ok(response) => sends_elsewhere(response),
            Err(Failure::Unknown(_)) => true,
            Err(Failure::NotSent(_) | Failure::NotTrusted(_)) => false,
        };
        if leave && let Some(connection) = &*connection.connection_metadata() {
            connection.poison();
        }
        outcome
    }

    /// Sends a request to one node and waits for the beginning of its answer.
    pub(crate) async fn begin(
        &self,
        index: usize,
        request: &Request,
    ) -> Result<http::Response<Incoming>, Failure> {
        self.ask(self.message(index, request)?).await
    }

    async fn ask(
        &self,
        message: http::Request<Full<Bytes>>,
    ) -> Result<http::Response<Incoming>, Failure> {
        self.http.current().request(message).await.map_err(|error| judge(&error))
    }

    fn message(
        &self,
        index: usize,
        request: &Request,
    ) -> Result<http::Request<Full<Bytes>>, Failure> {
        let address = &self.nodes[index];
        let path = namespace::path_in(self.namespace_name(), &request.path);
        let uri: Uri = format!("{address}{path}")
            .parse()
            .map_err(|error| Failure::NotSent(format!("{}: {error}", request.path)))?;
        let mut message = http::Request::new(Full::new(request.body.clone()));
        *message.method_mut() = request.method.clone();
        *message.uri_mut() = uri;
        message.headers_mut().extend(self.headers.clone());
        message.headers_mut().extend(request.headers.clone());
        Ok(message)
    }

    /// The error after these failures. `maybe_done`: an earlier attempt may have made the change.
    pub(crate) fn unreachable(&self, failures: &[(usize, Failure)], mut maybe_done: bool) -> Error {
        let tried = failures.iter().map(|(index, failure)| {
            let (Failure::NotSent(why) | Failure::NotTrusted(why) | Failure::Unknown(why)) =
                failure;
            maybe_done |= matches!(failure, Failure::Unknown(_));
            format!("{}: {why}", self.nodes[*index])
        });
        let tried = tried.collect();
        Error::Unreachable { tried, maybe_done }
    }
}

pub(crate) fn late(limit: Duration) -> Failure {
    Failure::Unknown(format!("no answer within {limit:.1?}"))
}

/// Reads the rest of an answer.
pub(crate) async fn whole(
    address: &str,
    answer: http::Response<Incoming>,
) -> Result<Response, Failure> {
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, ANSWER_BYTES_MAX)
        .collect()
        .await
        .map_err(|error| Failure::Unknown(format!("the answer broke off: {error}")))?
        .to_bytes();
    let (status, headers) = (head.status, head.headers);
    Ok(Response { status, headers, body, address: address.to_owned() })
}

/// What follows from the status of an answer.
pub(crate) enum After {
    /// The answer is final.
    Done,
    /// Nothing happened, and another attempt may succeed.
    TryNext,
    /// The outcome is unknown.
    MaybeDone,
}

pub(crate) fn after(response: &Response) -> After {
    match response.status {
        StatusCode::TOO_MANY_REQUESTS => After::TryNext,
        StatusCode::SERVICE_UNAVAILABLE if is_a_node_s(response) => After::TryNext,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            After::MaybeDone
        }
        _ => After::Done,
    }
}

/// Whether a 503 is the word of a node: a problem, or what it says of its own health. A proxy answers the same
/// status when the connection broke after it had sent the request on.
fn is_a_node_s(response: &Response) -> bool {
    response.headers.contains_key(wire::header::NODE)
        || response.problem().is_some_and(|problem| problem.status == response.status.as_u16())
}

/// Whether this node cannot serve while another one may.
fn sends_elsewhere(response: &Response) -> bool {
    let code = || response.problem().map(|problem| problem.code);
    response.status == StatusCode::SERVICE_UNAVAILABLE
        && matches!(code(), Some(Code::NoLeader | Code::ShuttingDown))
}

/// How long to pause after every node was tried. After 429 the client waits for the whole `Retry-After`.
pub(crate) fn wait(refused: Option<&Response>, pause: Duration) -> Duration {
    let Some(response) = refused else { return pause };
    let asked = Duration::from_secs(response.retry_after_s().unwrap_or(1));
    if response.status == StatusCode::TOO_MANY_REQUESTS {
        asked.max(pause)
    } else {
        pause.min(asked)
    }
    .max(PAUSE_FIRST)
}

/// The answer when the last attempt did nothing, but an earlier one may have made the change.
fn unknown_after_all(mut response: Response) -> Response {
    let last = response.problem();
    let mut problem = Problem::new(Code::OutcomeUnknown).detail(match &last {
        Some(last) => format!("an earlier attempt may have succeeded; the last one: {last}"),
        None => "an earlier attempt may have succeeded".to_owned(),
    });
    problem.request_id = last.and_then(|last| last.request_id);
    response.status = StatusCode::GATEWAY_TIMEOUT;
    response.body = Bytes::from(serde_json::to_vec(&problem).expect("a problem is plain data"));
    response
}

fn judge(error: &hyper_util::client::legacy::Error) -> Failure {
    let mut why = error.to_string();
    let mut source = error.source();
    let (mut canceled, mut trust, mut stranger) = (false, false, false);
    while let Some(cause) = source {
        why = cause.to_string();
        canceled |= cause.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        if let Some(tls) = tls_error(cause) {
            trust |= not_trusted(tls);
            stranger |= is_of_another_ca(tls);
        }
        source = cause.source();
    }
    if stranger {
        why = format!("{why}: name the CA of the cluster with --cacert or STRONGROOM_CACERT");
    }
    if trust {
        Failure::NotTrusted(why)
    } else if error.is_connect() || canceled {
        Failure::NotSent(why)
    } else {
        Failure::Unknown(why)
    }
}

/// The TLS error that a cause is. One or two `io::Error`s, which do not name it as their source, may wrap it.
fn tls_error<'a>(cause: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    match cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(inner) => tls_error(inner),
        None => cause.downcast_ref(),
    }
}

fn not_trusted(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(_)
            | rustls::Error::AlertReceived(_)
            | rustls::Error::NoCertificatesPresented
            | rustls::Error::PeerIncompatible(_)
    )
}

/// Whether nobody who is trusted issued the certificate. A CA that was made anew under its old name shows
/// as a wrong signature.
fn is_of_another_ca(error: &rustls::Error) -> bool {
    use rustls::CertificateError::{BadSignature, UnknownIssuer};
    matches!(error, rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature))
}
