//! Builds JSON replies from the results of services.

use std::collections::BTreeMap;
use std::io;

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use gateway::SecretOutput;
use pipeline::{ChangeResponse, ReadResponse};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::problem::ApiError;
use crate::response::reply::Reply;

/// The length in bytes of a value's JSON encoding.
pub(crate) fn length(value: &impl Serialize) -> Result<usize, ApiError> {
    let mut written = ByteCounter(0);
    serde_json::to_writer(&mut written, value).map_err(|e| ApiError::internal(e.to_string()))?;
    Ok(written.0)
}

/// A writer that only counts bytes.
struct ByteCounter(usize);

impl io::Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The return type of a route handler.
pub(crate) type HandlerResult = Result<Reply, ApiError>;

impl Reply {
    pub(crate) fn json(value: &impl Serialize) -> HandlerResult {
        Ok(Self::new(StatusCode::OK, to_json(value)?.into()))
    }

    /// Renders JSON that contains a secret into a buffer that is zeroized on drop. `size` must be
    /// at least the JSON's length, because a growing buffer would leave a copy in memory.
    pub(crate) fn secret(value: &impl Serialize, size: usize) -> HandlerResult {
        let mut body = Zeroizing::new(Vec::with_capacity(size));
        serde_json::to_writer(&mut *body, value).map_err(|e| ApiError::internal(e.to_string()))?;
        Ok(Self::new(StatusCode::OK, Bytes::from_owner(body)))
    }

    /// The reply to a `PUT`: 201 if the resource is new, or 200 if it was replaced.
    pub(crate) fn put(value: &impl Serialize, is_new: bool) -> HandlerResult {
        Ok(Self::json(value)?.status(if is_new { StatusCode::CREATED } else { StatusCode::OK }))
    }

    /// Builds a JSON object from the fields of `rest` and a secret such as a new bearer token. A
    /// plaintext secret goes into the field that `name` specifies, and an encrypted one into the
    /// field `sealed`.
    pub(crate) fn with_text(
        rest: &impl Serialize,
        name: &str,
        secret: SecretOutput,
    ) -> HandlerResult {
        #[derive(Serialize)]
        struct WithSecret<'a, T> {
            #[serde(flatten)]
            rest: &'a T,
            #[serde(flatten)]
            secret: BTreeMap<&'a str, &'a str>,
        }
        let write = |name, text: &str| {
            let both = WithSecret { rest, secret: BTreeMap::from([(name, text)]) };
            Self::secret(&both, length(&both)?)
        };
        match secret {
            SecretOutput::Sealed(sealed) => write("sealed", &STANDARD.encode(sealed)),
            SecretOutput::Plain(plain) => {
                plain.expose(|bytes| write(name, &String::from_utf8_lossy(bytes)))
            }
        }
    }

    /// Renders the result of a read, with the Raft log index at which it was read.
    pub(crate) fn from_read<T>(
        ReadResponse { value, index }: ReadResponse<T>,
        render: impl FnOnce(T) -> Result<Self, ApiError>,
    ) -> HandlerResult {
        Ok(Self { index: Some(index), ..render(value)? })
    }

    /// Builds the reply to a write request. It includes the resource's revision, the Raft log
    /// index, and whether the result was replayed from an earlier identical request.
    pub(crate) fn from_change<T>(
        changed: ChangeResponse<T>,
        render: impl FnOnce(T) -> Result<Self, ApiError>,
    ) -> HandlerResult {
        let ChangeResponse { value, revision, replayed, index } = changed;
        let reply = render(value)?;
        let revision = revision.map(|revision| revision.0).or(reply.revision);
        Ok(Self { revision, replayed, index: Some(index), ..reply })
    }
}

fn to_json(value: &impl Serialize) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|error| ApiError::internal(error.to_string()))
}
