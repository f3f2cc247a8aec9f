//! A POST request that can be sent over HTTP/1.1 or HTTP/2.

use std::fmt;

use bytes::Bytes;
use serde::Serialize;

/// A POST request, independent of the HTTP version.
#[derive(Clone)]
pub struct Request {
    pub path: String,
    pub headers: Vec<(&'static str, String)>,
    pub body: Bytes,
}

impl Request {
    /// Builds a JSON request. If `token` is empty, no `authorization` header is sent.
    pub fn json(token: &str, path: &str, body: &impl Serialize) -> Self {
        let mut headers = vec![("content-type", "application/json".to_owned())];
        if !token.is_empty() {
            headers.push(("authorization", format!("Bearer {token}")));
        }
        let body = serde_json::to_vec(body).expect("a request is JSON").into();
        Self { path: path.to_owned(), headers, body }
    }
}

/// Omits the headers, because they contain the bearer token.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request").field("path", &self.path).finish_non_exhaustive()
    }
}
