//! Reads the body of an HTTP request up to a size limit.

use axum::body::Body;
use axum::http::Method;
use axum::http::header::CONTENT_LENGTH;
use axum::http::request::Parts;
use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::admission::BodySource;
use crate::error::BodyError;

/// The unread body of an HTTP request. The bodies of GET, HEAD and DELETE requests are ignored.
#[derive(Debug)]
pub struct HttpBody {
    body: Option<Body>,
    declared_len: Option<usize>,
}

impl HttpBody {
    /// Wraps a request's body, and takes its declared length from the `Content-Length` header.
    pub fn new(head: &Parts, body: Body) -> Self {
        let is_ignored = matches!(head.method, Method::GET | Method::HEAD | Method::DELETE);
        let declared_len = match head.headers.get(CONTENT_LENGTH) {
            Some(length) => length.to_str().ok().and_then(|length| length.parse().ok()),
            None => is_ignored.then_some(0),
        };
        Self { body: (!is_ignored).then_some(body), declared_len }
    }
}

impl BodySource for HttpBody {
    fn declared_len(&self) -> Option<usize> {
        self.declared_len
    }

    async fn read(self, max_bytes: usize) -> Result<Bytes, BodyError> {
        let Some(body) = self.body else { return Ok(Bytes::new()) };
        if self.declared_len.is_some_and(|len| len > max_bytes) {
            return Err(BodyError::TooLarge { max_bytes });
        }
        match Limited::new(body, max_bytes).collect().await {
            Ok(body) => Ok(body.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => Err(BodyError::TooLarge { max_bytes }),
            Err(_) => Err(BodyError::Incomplete),
        }
    }
}
