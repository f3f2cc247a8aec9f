//! Forwards requests to and from nodes of release 0.1 during a rolling upgrade. Those nodes send
//! the leader the HTTP request itself, with the bearer token replaced by its hash.
//!
//! This protocol is unused once the cluster has upgraded its storage to state format 4. Its
//! encoding must not change: a postcard header followed by the unchanged HTTP body.

#[cfg(test)]
mod golden_tests;
mod outcome;

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{Method, Request, Uri};
use bytes::Bytes;
use gateway::{AttemptError, Credential, LegacyEncoder, LegacyMetadata, LegacyResponse};
use model_types::{OperationId, Revision};
use pipeline::Precondition;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tower::ServiceExt;
use tracing::warn;
use wire::Code;

pub(crate) use self::outcome::{LegacyOutcome, reply};
use self::outcome::{frame, unframe};
use crate::parse::headers::ChangeHeaders;
use crate::problem::ApiError;
use crate::response::json::HandlerResult;
use crate::response::reply::Reply;

/// Serves a request that a node forwarded in the legacy format, using the normal REST router.
pub async fn serve_forwarded(router: &Router, payload: Bytes) -> Bytes {
    let outcome = if let Some(request) = decode_request(&payload) {
        let response = router.clone().oneshot(request).await;
        let mut response = response.unwrap_or_else(|never| match never {});
        response.extensions_mut().remove::<LegacyOutcome>().unwrap_or_else(|| {
            let problem = wire::Problem::new(Code::NotFound)
                .detail("the leader runs a version that does not support this request");
            LegacyOutcome::Response(Reply::problem(&problem, None))
        })
    } else {
        warn!("a forwarded request could not be read: the sender runs another version");
        LegacyOutcome::Failed(AttemptError::NotLeader { leader: None })
    };
    outcome::encode(&outcome)
}

pub(crate) fn to_outcome(response: HandlerResult, request_id: &str) -> LegacyOutcome {
    match response {
        Ok(reply) => LegacyOutcome::Response(reply),
        Err(ApiError::NotLeader { leader }) => {
            LegacyOutcome::Failed(AttemptError::NotLeader { leader })
        }
        Err(ApiError::OutcomeUnknown) => LegacyOutcome::Failed(AttemptError::Unknown),
        Err(error) => LegacyOutcome::Response(error.reply(request_id)),
    }
}

/// The parts of an HTTP request that are needed to forward it to a leader of release 0.1.
#[derive(Debug)]
pub(crate) struct LegacyRequest {
    method: Method,
    uri: Uri,
    body: Bytes,
}

impl LegacyRequest {
    pub(crate) fn new(method: Method, uri: Uri, body: Bytes) -> Self {
        Self { method, uri, body }
    }
}

impl LegacyEncoder for LegacyRequest {
    fn encode(&self, request: &gateway::RequestMetadata, remaining: Duration) -> Bytes {
        let head = LegacyHead {
            method: self.method.as_str().to_owned(),
            target: path_and_query(&self.uri).to_owned(),
            credential: match request.credential.to_verifiable() {
                pipeline::Credential::None
                | pipeline::Credential::Secret { .. }
                | pipeline::Credential::KmipCertificate { .. }
                | pipeline::Credential::RegisteredCertificate { .. }
                | pipeline::Credential::Signed(_)
                | pipeline::Credential::AccessKey(_)
                | pipeline::Credential::AcmeBinding { .. }
                | pipeline::Credential::Reviewed { .. } => LegacyCredential::None,
                pipeline::Credential::Bearer { digest }
                | pipeline::Credential::Jwt { digest, .. } => LegacyCredential::Bearer { digest },
                pipeline::Credential::Certificates { chain } => LegacyCredential::Certificate {
                    der: chain.into_iter().next().unwrap_or_default(),
                },
            },
            request_id: request.id.clone(),
            operation: request.operation,
            // Release 0.1 accepts only one `If-Match` revision. If the caller listed several,
            // forward the newest, which is the most likely to match.
            if_match: request.precondition.first_guess(),
            idempotency_key: request
                .idempotency
                .as_ref()
                .map(|idempotency| idempotency.key.clone()),
            remaining_ms: u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX),
        };
        frame(&head, &self.body)
    }

    fn read(&self, response: Bytes) -> Result<LegacyResponse, AttemptError> {
        match outcome::decode(&response) {
            LegacyOutcome::Response(reply) => {
                Ok(LegacyResponse { is_rejection: is_rejection(&reply), response })
            }
            LegacyOutcome::Failed(failed) => Err(failed),
        }
    }
}

/// Whether the response is an error that tells the caller that the request had no effect. The error
/// `already_done` does not count, because it reports that an earlier attempt succeeded.
fn is_rejection(reply: &Reply) -> bool {
    let code = || serde_json::from_slice::<wire::Problem>(&reply.body).map(|problem| problem.code);
    reply.is_problem && !code().is_ok_and(|code| code == Code::AlreadyDone)
}

/// Returns only the path and query. An HTTP/2 request URI also contains the scheme and host.
pub(crate) fn path_and_query(uri: &Uri) -> &str {
    uri.path_and_query().map_or("/", |target| target.as_str())
}

/// The metadata of a request forwarded with the protocol of release 0.1. The receiving node
/// attaches it to the HTTP request as an `http` extension, which marks the request as forwarded in
/// a way that clients cannot forge.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct LegacyHead {
    method: String,
    /// The path and query of the HTTP request.
    target: String,
    credential: LegacyCredential,
    request_id: String,
    operation: OperationId,
    if_match: Option<Revision>,
    idempotency_key: Option<String>,
    /// The time left until the request's deadline. It is a duration because the nodes' clocks
    /// differ.
    remaining_ms: u64,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
enum LegacyCredential {
    None,
    Bearer { digest: [u8; 32] },
    Certificate { der: Vec<u8> },
}

impl LegacyHead {
    pub(crate) fn request_id(&self) -> &str {
        &self.request_id
    }

    pub(crate) fn into_parts(self, now: Instant) -> (LegacyMetadata, ChangeHeaders) {
        let metadata = LegacyMetadata {
            credential: match self.credential {
                LegacyCredential::None => Credential::None,
                LegacyCredential::Bearer { digest } => Credential::Digest(digest),
                LegacyCredential::Certificate { der } => Credential::Certificates(vec![der]),
            },
            id: self.request_id,
            operation: self.operation,
            deadline: now + Duration::from_millis(self.remaining_ms.min(MAX_REMAINING_MS)),
        };
        let precondition = self.if_match.map(Precondition::only).unwrap_or_default();
        (metadata, ChangeHeaders { precondition, idempotency_key: self.idempotency_key })
    }
}

/// The longest timeout that is accepted in a forwarded request.
const MAX_REMAINING_MS: u64 = 60_000;

fn decode_request(payload: &Bytes) -> Option<Request<Body>> {
    let (head, body) = unframe::<LegacyHead>(payload)?;
    let mut request = Request::new(Body::from(body));
    *request.method_mut() = Method::from_bytes(head.method.as_bytes()).ok()?;
    *request.uri_mut() = head.target.parse::<Uri>().ok()?;
    request.extensions_mut().insert(head);
    Some(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head() -> LegacyHead {
        LegacyHead {
            method: "POST".into(),
            target: "/v1/keys/a/encrypt?dry_run=true".into(),
            credential: LegacyCredential::Bearer { digest: [7; 32] },
            request_id: "r-1".into(),
            operation: OperationId([9; 16]),
            if_match: Some(Revision(3)),
            idempotency_key: Some("k".into()),
            remaining_ms: 1_500,
        }
    }

    #[test]
    fn a_request_round_trips_with_its_body_apart() {
        let payload = frame(&head(), b"{\"plaintext\":\"aGk=\"}");
        let mut request = decode_request(&payload).unwrap();
        assert_eq!(request.method(), Method::POST);
        assert_eq!(request.uri().query(), Some("dry_run=true"));
        assert_eq!(request.extensions_mut().remove::<LegacyHead>().unwrap(), head());
        let (_, body) = unframe::<LegacyHead>(&payload).unwrap();
        assert_eq!(body, "{\"plaintext\":\"aGk=\"}");

        let now = Instant::now();
        let (metadata, _) = head().into_parts(now);
        assert_eq!(metadata.deadline, now + Duration::from_millis(1_500));
        assert_eq!(metadata.operation, OperationId([9; 16]));
        assert_eq!(metadata.credential, Credential::Digest([7; 32]));
    }

    #[test]
    fn corrupt_payloads_do_not_panic() {
        let payload = frame(&head(), b"body");
        for cut in 0..payload.len() - b"body".len() {
            assert!(decode_request(&payload.slice(..cut)).is_none(), "cut at {cut}");
        }
        for bit in 0..payload.len() * 8 {
            let mut bytes = payload.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            drop(decode_request(&Bytes::from(bytes)));
        }
    }
}
