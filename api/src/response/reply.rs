//! An answer before it is HTTP: what a handler says, and what travels between nodes.

use axum::body::Body;
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, ETAG, LOCATION,
    RETRY_AFTER, WWW_AUTHENTICATE,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use model_types::NodeId;
use wire::Code;

const REQUEST_ID: HeaderName = HeaderName::from_static(wire::header::REQUEST_ID);
const NODE: HeaderName = HeaderName::from_static(wire::header::NODE);
const INDEX: HeaderName = HeaderName::from_static(wire::header::INDEX);
const REPLAYED: HeaderName = HeaderName::from_static(wire::header::IDEMPOTENT_REPLAYED);

/// An answer that is no JSON, or too long to be held: bytes as they come.
#[derive(Debug)]
pub(crate) struct StreamedReply {
    pub(crate) index: Option<u64>,
    pub(crate) media_type: &'static str,
    /// Fewer than these are none.
    pub(crate) bytes: Option<u64>,
    pub(crate) body: Body,
}

impl StreamedReply {
    /// As HTTP, from this node.
    pub(crate) fn into_response(self, request_id: HeaderValue, node: NodeId) -> Response {
        let Self { index, media_type, bytes, body } = self;
        let head = Reply { index, ..Reply::new(StatusCode::OK, Bytes::new()) };
        let mut response = head.into_response(request_id, node).map(|_| body);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        headers.extend(bytes.map(|bytes| (CONTENT_LENGTH, HeaderValue::from(bytes))));
        response
    }
}

/// What a refusal asks for in a header, where its status does not say it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum HeaderHint {
    /// The body came in a content coding; another media type is not meant.
    NoCoding,
    /// It is no 401, but stands for one.
    Credential,
}

#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) body: Bytes,
    pub(crate) is_problem: bool,
    pub(crate) revision: Option<u64>,
    pub(crate) index: Option<u64>,
    pub(crate) replayed: bool,
    pub(crate) retry_after: Option<u32>,
    /// For how many seconds caches may keep it. `None` for not at all.
    pub(crate) max_age: Option<u32>,
    pub(crate) wanted: Option<HeaderHint>,
    /// Only with a redirect, which never travels between nodes.
    pub(crate) location: Option<HeaderValue>,
}

impl Reply {
    pub(crate) fn new(status: StatusCode, body: Bytes) -> Self {
        Self {
            status,
            body,
            is_problem: false,
            revision: None,
            index: None,
            replayed: false,
            retry_after: None,
            max_age: None,
            wanted: None,
            location: None,
        }
    }

    pub(crate) fn done() -> Self {
        Self::new(StatusCode::NO_CONTENT, Bytes::new())
    }

    /// JSON that was made before.
    pub(crate) fn document(json: Bytes) -> Self {
        Self::new(StatusCode::OK, json)
    }

    pub(crate) fn dry_run() -> Self {
        Self::new(StatusCode::OK, Bytes::from_static(b"{\"dry_run\":true}"))
    }

    /// With the revision that its `ETag` is made of.
    pub(crate) fn at(self, revision: u64) -> Self {
        Self { revision: Some(revision), ..self }
    }

    /// Its reader has it: what was said of it stays, the body does not.
    pub(crate) fn not_modified(self) -> Self {
        Self { status: StatusCode::NOT_MODIFIED, body: Bytes::new(), ..self }
    }

    pub(crate) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(crate) fn problem(told: &wire::Problem, retry_after: Option<u32>) -> Self {
        let status = StatusCode::from_u16(told.status).expect("the catalogue holds real codes");
        let body = serde_json::to_vec(told).expect("a problem is strings and numbers");
        Self { is_problem: true, retry_after, ..Self::new(status, body.into()) }
    }

    pub(crate) fn redirect(location: HeaderValue) -> Self {
        let location = Some(location);
        Self { location, ..Self::new(StatusCode::TEMPORARY_REDIRECT, Bytes::new()) }
    }

    /// Whether it says that another node may serve what this one can not.
    fn sends_elsewhere(&self) -> bool {
        let code = || serde_json::from_slice(&self.body).map(|problem: wire::Problem| problem.code);
        self.is_problem
            && self.status == StatusCode::SERVICE_UNAVAILABLE
            && matches!(code(), Ok(Code::NoLeader | Code::ShuttingDown))
    }

    /// As HTTP, from this node.
    pub(crate) fn into_response(self, request_id: HeaderValue, node: NodeId) -> Response {
        let has_body = !self.body.is_empty();
        let sends_elsewhere = self.sends_elsewhere();
        let mut response = Response::new(Body::from(self.body));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(REQUEST_ID, request_id);
        headers.insert(NODE, HeaderValue::from(node.0));
        // Answers may hold plaintexts, and all of them hold what may be revoked a moment later.
        let kept = self.max_age.and_then(|seconds| format!("max-age={seconds}").try_into().ok());
        headers.insert(CACHE_CONTROL, kept.unwrap_or(HeaderValue::from_static("no-store")));
        if has_body {
            let json = if self.is_problem { wire::PROBLEM_JSON } else { "application/json" };
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(json));
        }
        if sends_elsewhere {
            // Behind one address of many nodes, only a new connection leads to another.
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(index) = self.index {
            headers.insert(INDEX, HeaderValue::from(index));
        }
        if let Some(revision) = self.revision {
            let etag = HeaderValue::try_from(format!("\"{revision}\""));
            headers.insert(ETAG, etag.expect("digits in quotes are a header"));
        }
        if self.replayed {
            headers.insert(REPLAYED, HeaderValue::from_static("true"));
        }
        if let Some(seconds) = self.retry_after {
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        if self.wanted == Some(HeaderHint::NoCoding) {
            headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        }
        if self.status == StatusCode::UNAUTHORIZED || self.wanted == Some(HeaderHint::Credential) {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(location) = self.location {
            headers.insert(LOCATION, location);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_say_what_the_reply_knows() {
        let reply = Reply { index: Some(7), replayed: true, ..Reply::dry_run() }.at(5);
        let response = reply.into_response(HeaderValue::from_static("r-1"), NodeId(3));
        let expected = [
            ("x-request-id", "r-1"),
            ("x-strongroom-node", "3"),
            ("x-strongroom-index", "7"),
            ("etag", "\"5\""),
            ("idempotent-replayed", "true"),
            ("content-type", "application/json"),
        ];
        for (name, value) in expected {
            assert_eq!(response.headers()[name], value, "{name}");
        }
        let problem = Reply::problem(&wire::Problem::new(Code::Unauthenticated), None);
        let response = problem.into_response(HeaderValue::from_static("r-1"), NodeId(3));
        assert_eq!(response.headers()["content-type"], "application/problem+json");
        assert_eq!(response.headers()["www-authenticate"], "Bearer");
        let response = Reply::done().into_response(HeaderValue::from_static("r"), NodeId(1));
        assert!(!response.headers().contains_key("content-type"));
    }

    #[test]
    fn whoever_is_sent_elsewhere_needs_another_connection() {
        for (code, closes) in [
            (Code::NoLeader, true),
            (Code::ShuttingDown, true),
            (Code::HsmUnavailable, false),
            (Code::StorageFull, false),
            (Code::NotFound, false),
        ] {
            let reply = Reply::problem(&wire::Problem::new(code), None);
            let response = reply.into_response(HeaderValue::from_static("r"), NodeId(1));
            let closed = response.headers().get("connection").is_some_and(|it| it == "close");
            assert_eq!(closed, closes, "{code:?}");
        }
    }
}
