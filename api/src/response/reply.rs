//! The response that a handler returns, and its conversion to HTTP.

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

/// A response with a streamed body, for content that is not JSON or is too large to buffer.
#[derive(Debug)]
pub(crate) struct StreamedReply {
    pub(crate) index: Option<u64>,
    pub(crate) media_type: &'static str,
    /// The `Content-Length`, if known, which lets the client detect a truncated body.
    pub(crate) bytes: Option<u64>,
    pub(crate) body: Body,
    /// A header to send with the value `true`.
    pub(crate) flag: Option<&'static str>,
}

impl StreamedReply {
    /// Converts the reply to an HTTP response that names the request id and the responding node.
    pub(crate) fn into_response(self, request_id: HeaderValue, node: NodeId) -> Response {
        let Self { index, media_type, bytes, body, flag } = self;
        let head = Reply { index, ..Reply::new(StatusCode::OK, Bytes::new()) };
        let mut response = head.into_response(request_id, node).map(|_| body);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        headers.extend(bytes.map(|bytes| (CONTENT_LENGTH, HeaderValue::from(bytes))));
        headers.extend(
            flag.map(|name| (HeaderName::from_static(name), HeaderValue::from_static("true"))),
        );
        response
    }
}

/// Selects an extra header for an error response, where the HTTP status alone does not determine
/// which header is needed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum HeaderHint {
    /// Sends `Accept-Encoding: identity`, to show that the 415 is about compression, not the media
    /// type.
    IdentityEncoding,
    /// Sends `WWW-Authenticate` with a 429 response, to show that the credential was wrong and that
    /// the client has too many failed logins.
    Credential,
}

/// Enough for the headers of a usual response, so that their map does not have to grow.
const USUAL_HEADERS: usize = 12;

/// A buffered response, with the values that become its HTTP headers.
#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) body: Bytes,
    pub(crate) is_problem: bool,
    pub(crate) revision: Option<u64>,
    pub(crate) index: Option<u64>,
    pub(crate) replayed: bool,
    pub(crate) retry_after: Option<u32>,
    /// How many seconds the response may be cached. `None` forbids caching.
    pub(crate) max_age: Option<u32>,
    pub(crate) header_hint: Option<HeaderHint>,
    /// The target of a redirect. Redirects are never forwarded between nodes.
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
            header_hint: None,
            location: None,
        }
    }

    pub(crate) fn no_content() -> Self {
        Self::new(StatusCode::NO_CONTENT, Bytes::new())
    }

    /// A 200 reply with already encoded JSON.
    pub(crate) fn document(json: Bytes) -> Self {
        Self::new(StatusCode::OK, json)
    }

    pub(crate) fn dry_run() -> Self {
        Self::new(StatusCode::OK, Bytes::from_static(b"{\"dry_run\":true}"))
    }

    /// Sets the revision that is sent as the `ETag`.
    pub(crate) fn with_revision(self, revision: u64) -> Self {
        Self { revision: Some(revision), ..self }
    }

    /// Turns the reply into 304 Not Modified, keeping the headers and dropping the body.
    pub(crate) fn not_modified(self) -> Self {
        Self { status: StatusCode::NOT_MODIFIED, body: Bytes::new(), ..self }
    }

    pub(crate) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(crate) fn problem(problem: &wire::Problem, retry_after: Option<u32>) -> Self {
        let status =
            StatusCode::from_u16(problem.status).expect("a problem has a valid HTTP status");
        let body = serde_json::to_vec(problem).expect("a problem is serializable");
        Self { is_problem: true, retry_after, ..Self::new(status, body.into()) }
    }

    pub(crate) fn redirect(location: HeaderValue) -> Self {
        let location = Some(location);
        Self { location, ..Self::new(StatusCode::TEMPORARY_REDIRECT, Bytes::new()) }
    }

    /// Whether this is an error that the client should retry on another node.
    fn suggests_another_node(&self) -> bool {
        let code = || serde_json::from_slice(&self.body).map(|problem: wire::Problem| problem.code);
        self.is_problem
            && self.status == StatusCode::SERVICE_UNAVAILABLE
            && matches!(code(), Ok(Code::NoLeader | Code::ShuttingDown))
    }

    /// Converts the reply to an HTTP response that names the request id and the responding node.
    pub(crate) fn into_response(self, request_id: HeaderValue, node: NodeId) -> Response {
        let has_body = !self.body.is_empty();
        let suggests_another_node = self.suggests_another_node();
        let mut response = Response::new(Body::from(self.body));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.reserve(USUAL_HEADERS);
        headers.insert(REQUEST_ID, request_id);
        headers.insert(NODE, HeaderValue::from(node.0));
        // Forbid caching by default: responses may contain plaintexts, and access can be revoked at
        // any time.
        let max_age_header =
            self.max_age.and_then(|seconds| format!("max-age={seconds}").try_into().ok());
        headers
            .insert(CACHE_CONTROL, max_age_header.unwrap_or(HeaderValue::from_static("no-store")));
        if has_body {
            let json = if self.is_problem { wire::PROBLEM_JSON } else { "application/json" };
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(json));
        }
        if suggests_another_node {
            // Close the connection, so that a load balancer can route the client's retry to another
            // node.
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(index) = self.index {
            headers.insert(INDEX, HeaderValue::from(index));
        }
        if let Some(revision) = self.revision {
            let etag = HeaderValue::try_from(format!("\"{revision}\""));
            headers.insert(ETAG, etag.expect("a quoted number is a valid header value"));
        }
        if self.replayed {
            headers.insert(REPLAYED, HeaderValue::from_static("true"));
        }
        if let Some(seconds) = self.retry_after {
            headers.insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        if self.header_hint == Some(HeaderHint::IdentityEncoding) {
            headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        }
        if self.status == StatusCode::UNAUTHORIZED
            || self.header_hint == Some(HeaderHint::Credential)
        {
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
    fn reply_fields_become_headers() {
        let reply = Reply { index: Some(7), replayed: true, ..Reply::dry_run() }.with_revision(5);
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
        let response = Reply::no_content().into_response(HeaderValue::from_static("r"), NodeId(1));
        assert!(!response.headers().contains_key("content-type"));
    }

    #[test]
    fn errors_to_retry_on_another_node_close_the_connection() {
        for (code, closes) in [
            (Code::NoLeader, true),
            (Code::ShuttingDown, true),
            (Code::HsmUnavailable, false),
            (Code::StorageFull, false),
            (Code::NotBackedUp, false),
            (Code::NotFound, false),
        ] {
            let reply = Reply::problem(&wire::Problem::new(code), None);
            let response = reply.into_response(HeaderValue::from_static("r"), NodeId(1));
            let closed = response.headers().get("connection").is_some_and(|it| it == "close");
            assert_eq!(closed, closes, "{code:?}");
        }
    }
}
