//! The client's HTTP request and response types.

use std::fmt;

use bytes::Bytes;
use http::header::{ETAG, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wire::Problem;
use zeroize::Zeroizing;

use crate::Error;
use crate::formats::random;

/// Whether a request may be retried after an attempt that got no response.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Repeat {
    /// Safe to retry, because the request changes nothing.
    Freely,
    /// Safe to retry with this `Idempotency-Key`, which makes the cluster apply the change only
    /// once.
    WithKey(String),
    /// Not safe to retry, because the cluster could apply the change twice.
    Never,
}

/// An API request that can be sent to any node.
#[derive(Clone)]
pub struct Request {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) repeat: Repeat,
}

impl Request {
    /// Creates a request. `path` must start with `/` and be percent-encoded.
    pub fn new(method: Method, path: impl Into<String>, repeat: Repeat) -> Self {
        let mut headers = HeaderMap::new();
        if let Repeat::WithKey(key) = &repeat
            && let Ok(value) = HeaderValue::from_bytes(key.as_bytes())
        {
            headers.insert(HeaderName::from_static(wire::header::IDEMPOTENCY_KEY), value);
        }
        Self { method, path: path.into(), headers, body: Bytes::new(), repeat }
    }

    /// Creates a `GET` request, which is safe to retry.
    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path, Repeat::Freely)
    }

    /// Creates a `POST` request for a cryptographic operation. It changes nothing, so it is safe to
    /// retry.
    pub fn usage(path: impl Into<String>) -> Self {
        Self::new(Method::POST, path, Repeat::Freely)
    }

    /// Creates a mutating request with a random `Idempotency-Key`.
    pub fn change(method: Method, path: impl Into<String>) -> Result<Self, Error> {
        let key = random::<16>()?;
        Ok(Self::new(method, path, Repeat::WithKey(hex::encode(key))))
    }

    /// Serializes `body` as the request's JSON body. The buffer is zeroized when the request is
    /// dropped.
    pub fn json(self, body: &impl Serialize) -> Result<Self, Error> {
        self.with_json(serde_json::to_vec(body))
    }

    fn with_json(mut self, encoded: serde_json::Result<Vec<u8>>) -> Result<Self, Error> {
        let bytes =
            encoded.map_err(|error| Error::Local(format!("cannot encode the request: {error}")))?;
        self.body = Bytes::from_owner(Zeroizing::new(bytes));
        Ok(self.header(http::header::CONTENT_TYPE, HeaderValue::from_static("application/json")))
    }

    /// Sets the request body to raw bytes, which need not be valid JSON.
    #[must_use]
    pub fn raw(mut self, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self.header(http::header::CONTENT_TYPE, HeaderValue::from_static(content_type))
    }

    /// Sets a request header, replacing any previous value.
    #[must_use]
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Adds `name=value` to the query string.
    #[must_use]
    pub fn query(mut self, name: &str, value: impl fmt::Display) -> Self {
        let separator = if self.path.contains('?') { '&' } else { '?' };
        let value = encode(&value.to_string());
        self.path = format!("{}{separator}{name}={value}", self.path);
        self
    }

    /// Returns the request's `Idempotency-Key`, if it has one.
    pub fn idempotency_key(&self) -> Option<&str> {
        match &self.repeat {
            Repeat::WithKey(key) => Some(key),
            Repeat::Freely | Repeat::Never => None,
        }
    }

    /// Whether this is a cryptographic operation. Some queries are repeatable `POST` requests too.
    pub(crate) fn is_operation(&self) -> bool {
        // Skip the empty segment, `v1`, and a namespace's prefix.
        let skipped = if self.path.starts_with("/v1/namespaces/") { 4 } else { 2 };
        let resource = self.path.split(['/', '?']).nth(skipped);
        self.method == Method::POST
            && self.repeat == Repeat::Freely
            && matches!(resource, Some("keys" | "decrypt" | "random" | "hash"))
    }
}

impl fmt::Debug for Request {
    /// Leaves the body out: it may contain a plaintext.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("method", &self.method)
            .field("path", &self.path)
            .field("repeat", &self.repeat)
            .finish_non_exhaustive()
    }
}

/// An HTTP response with any status.
#[derive(Clone)]
pub struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The address of the node that sent the response.
    pub address: String,
}

impl fmt::Debug for Response {
    /// Leaves the body out: it may contain a plaintext.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Response")
            .field("status", &self.status)
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

/// A successful, parsed response with its headers.
#[derive(Clone, Debug)]
pub struct Answered<T> {
    pub value: T,
    pub head: Head,
}

/// The response headers that the API defines.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Head {
    /// The id of the responding node, from `X-Strongroom-Node`.
    pub node: Option<String>,
    /// The name of the responding node, from `X-Strongroom-Node-Name`.
    pub node_name: Option<String>,
    /// The Raft log index from `X-Strongroom-Index`.
    pub index: Option<u64>,
    /// The index of the request's record in the audit log.
    pub leaf: Option<u64>,
    pub etag: Option<String>,
    /// Whether this replays the response to an earlier request with the same idempotency key
    /// (`Idempotent-Replayed`).
    pub replayed: bool,
    /// Whether the response is a backup that no recovery kit opens.
    pub without_kit: bool,
    pub request_id: Option<String>,
}

impl Head {
    pub(crate) fn from_headers(headers: &HeaderMap) -> Self {
        let text = |name: &str| Some(headers.get(name)?.to_str().ok()?.to_owned());
        Self {
            node: text(wire::header::NODE),
            node_name: text(wire::header::NODE_NAME),
            without_kit: headers.contains_key(wire::header::WITHOUT_KIT),
            index: text(wire::header::INDEX).and_then(|index| index.parse().ok()),
            leaf: text(wire::header::AUDIT).and_then(|leaf| leaf.parse().ok()),
            etag: text(ETAG.as_str()),
            replayed: text(wire::header::IDEMPOTENT_REPLAYED).as_deref() == Some("true"),
            request_id: text(wire::header::REQUEST_ID),
        }
    }
}

impl Response {
    /// Parses the JSON body of a successful response, or returns the node's error.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        match serde_json::from_slice(self.json_body()?) {
            Ok(value) => Ok(value),
            Err(error) => Err(self.unexpected(error.to_string())),
        }
    }

    fn json_body(&self) -> Result<&[u8], Error> {
        if !self.status.is_success() {
            return Err(self.to_error());
        }
        // Parse an empty body as JSON `null`.
        Ok(if self.body.is_empty() { b"null" } else { &self.body })
    }

    /// Returns the problem details if this is an API error response.
    pub fn problem(&self) -> Option<Problem> {
        if self.status.is_success() { None } else { serde_json::from_slice(&self.body).ok() }
    }

    /// Parses the response headers that the API defines.
    pub fn head(&self) -> Head {
        Head::from_headers(&self.headers)
    }

    /// Converts a non-success response into an error.
    pub(crate) fn to_error(&self) -> Error {
        match self.problem() {
            Some(problem) => problem.into(),
            None => self.unexpected(format!("status {} without problem details", self.status)),
        }
    }

    /// Returns whether this is the 429 that a node sends instead of 401 after many failed
    /// authentications from one address.
    pub(crate) fn is_auth_throttled(&self) -> bool {
        self.status == StatusCode::TOO_MANY_REQUESTS && self.headers.contains_key(WWW_AUTHENTICATE)
    }

    /// Whether the node rejected the credential, and so did nothing.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED || self.is_auth_throttled()
    }

    /// Returns `Retry-After` in seconds, capped so that adding it to an `Instant` cannot overflow.
    pub(crate) fn retry_after_s(&self) -> Option<u64> {
        let seconds: u64 = self.headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
        Some(seconds.min(u32::MAX.into()))
    }

    fn unexpected(&self, description: String) -> Error {
        Error::Protocol { address: self.address.clone(), what: description }
    }
}

/// Percent-encodes all but the unreserved characters of RFC 3986, so that a name cannot add to the path
/// or the query.
pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_prevents_path_and_query_injection() {
        assert_eq!(encode("a.b_c-9~"), "a.b_c-9~");
        assert_eq!(encode("../x?y#z é"), "..%2Fx%3Fy%23z%20%C3%A9");
        let request = Request::get("/v1/keys").query("label", "a:b&c").query("page_size", 5);
        assert_eq!(request.path, "/v1/keys?label=a%3Ab%26c&page_size=5");
    }

    #[test]
    fn a_debugged_request_does_not_show_its_body() {
        let request = Request::usage("/v1/random").raw("text/plain", "secret");
        assert!(!format!("{request:?}").contains("secret"));
    }
}
