//! What a handler answers: a reply, made of what it was told, or a refusal.

use std::collections::BTreeMap;
use std::io;

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use gateway::Secret;
use pipeline::{Changed, Seen};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::problem::ApiError;
use crate::response::reply::Reply;

/// The length of a value in JSON.
pub(crate) fn length(value: &impl Serialize) -> Result<usize, ApiError> {
    let mut written = Written(0);
    serde_json::to_writer(&mut written, value).map_err(|e| ApiError::internal(e.to_string()))?;
    Ok(written.0)
}

/// Counts what is written to it, and keeps nothing.
struct Written(usize);

impl io::Write for Written {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// What a handler answers.
pub(crate) type HandlerResult = Result<Reply, ApiError>;

impl Reply {
    pub(crate) fn json(value: &impl Serialize) -> HandlerResult {
        Ok(Self::new(StatusCode::OK, to_json(value)?.into()))
    }

    /// JSON with a secret in it, in a buffer that is wiped after it was sent. `size` is at least its
    /// length, so that growing leaves no copy behind.
    pub(crate) fn secret(value: &impl Serialize, size: usize) -> HandlerResult {
        let mut body = Zeroizing::new(Vec::with_capacity(size));
        serde_json::to_writer(&mut *body, value).map_err(|e| ApiError::internal(e.to_string()))?;
        Ok(Self::new(StatusCode::OK, Bytes::from_owner(body)))
    }

    /// What was created, or replaced.
    pub(crate) fn put(value: &impl Serialize, is_new: bool) -> HandlerResult {
        Ok(Self::json(value)?.status(if is_new { StatusCode::CREATED } else { StatusCode::OK }))
    }

    /// `rest` with a secret that is text: under this name, or as `sealed`.
    pub(crate) fn with_text(rest: &impl Serialize, name: &str, secret: Secret) -> HandlerResult {
        #[derive(Serialize)]
        struct Both<'a, T> {
            #[serde(flatten)]
            rest: &'a T,
            #[serde(flatten)]
            secret: BTreeMap<&'a str, &'a str>,
        }
        let write = |name, text: &str| {
            let both = Both { rest, secret: BTreeMap::from([(name, text)]) };
            Self::secret(&both, length(&both)?)
        };
        match secret {
            Secret::Sealed(sealed) => write("sealed", &STANDARD.encode(sealed)),
            Secret::Plain(plain) => {
                plain.expose(|bytes| write(name, &String::from_utf8_lossy(bytes)))
            }
        }
    }

    /// The answer to a read.
    pub(crate) fn seen<T>(
        Seen { value, index }: Seen<T>,
        render: impl FnOnce(T) -> Result<Self, ApiError>,
    ) -> HandlerResult {
        Ok(Self { index: Some(index), ..render(value)? })
    }

    /// The answer to a change.
    pub(crate) fn changed<T>(
        changed: Changed<T>,
        render: impl FnOnce(T) -> Result<Self, ApiError>,
    ) -> HandlerResult {
        let Changed { value, revision, replayed, index } = changed;
        let reply = render(value)?;
        let revision = revision.map(|revision| revision.0).or(reply.revision);
        Ok(Self { revision, replayed, index: Some(index), ..reply })
    }
}

fn to_json(value: &impl Serialize) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|error| ApiError::internal(error.to_string()))
}
