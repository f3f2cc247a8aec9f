//! Why a request to an AWS service failed, and whether to repeat it.

use std::fmt;

use bytes::Bytes;
use http::Response;

use super::xml;
use crate::error::SendError;

const QUOTED_CHARS_MAX: usize = 400;

/// Why a request to AWS, or to a compatible server, failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// No complete response arrived. The request may have taken effect.
    #[error(transparent)]
    Transport(#[from] SendError),
    #[error("{0}")]
    Rejected(Rejection),
    /// The response reports success, but lacks the named part.
    #[error("the response has no valid {0}; check that the endpoint is that of the service's API")]
    InvalidResponse(&'static str),
}

impl RequestError {
    /// Whether the same request may succeed in a moment.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Transport(SendError::DestinationError(_) | SendError::TooLong(_))
            | Self::InvalidResponse(_) => false,
            Self::Transport(_) => true,
            Self::Rejected(rejection) => rejection.is_transient(),
        }
    }
}

/// An error response.
#[derive(Debug)]
pub struct Rejection {
    /// The HTTP status.
    pub status: u16,
    /// The service's error code, such as `NoSuchKey`. Empty if the response has none.
    pub code: String,
    message: String,
    /// The region that the server expects, if the request was for another.
    region: Option<String>,
}

impl Rejection {
    /// Reads an error response. The request's `token` is removed, in case the server repeats it.
    pub(crate) fn parse(response: &Response<Bytes>, token: Option<&str>) -> Self {
        let quote = |text: &str| -> String {
            let text =
                token.map_or_else(|| text.to_owned(), |token| text.replace(token, "[token]"));
            text.replace(char::is_control, " ").chars().take(QUOTED_CHARS_MAX).collect()
        };
        let document = xml::parse(response.body());
        let error = document.as_ref().and_then(|document| xml::find(document, "Error"));
        let field = |name| xml::text(error?, name).map(quote);
        let status = response.status().as_u16();
        let code = field("Code").unwrap_or_default();
        let header = response.headers().get("x-amz-bucket-region");
        let region = field("Region").or_else(|| header?.to_str().ok().map(quote));
        let is_wrong_region = status == 301
            || matches!(
                &*code,
                "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException"
            );
        let message = field("Message").unwrap_or_default();
        Self { status, code, message, region: region.filter(|_| is_wrong_region) }
    }

    fn is_transient(&self) -> bool {
        matches!(self.status, 408 | 429 | 500 | 502..=504)
            || matches!(
                &*self.code,
                "BadDigest"
                    | "ExpiredToken"
                    | "IDPCommunicationError"
                    | "InternalError"
                    | "OperationAborted"
                    | "RequestTimeout"
                    | "ServiceUnavailable"
                    | "SlowDown"
                    | "Throttling"
            )
    }

    /// Whether the server no longer accepts the session that signed the request.
    pub(crate) fn is_session_invalid(&self) -> bool {
        self.status == 403 || matches!(&*self.code, "ExpiredToken" | "InvalidToken")
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "status {}", self.status)?;
        for part in [&self.code, &self.message].into_iter().filter(|part| !part.is_empty()) {
            write!(f, ": {}", part.trim_end_matches('.'))?;
        }
        match (&self.region, &*self.code) {
            (Some(region), _) => write!(f, "; set the region to {region}"),
            (_, "RequestTimeTooSkewed") => {
                f.write_str("; this machine's clock must be within 15 minutes of the server's")
            }
            (_, "SignatureDoesNotMatch") => f.write_str(
                "; check the secret access key, and that no proxy changes the Host header",
            ),
            (_, "InvalidObjectState") => f.write_str(
                "; the object is archived, so thaw it first with `aws s3api restore-object`, and \
                 try again when that has finished",
            ),
            _ if (300..400).contains(&self.status) => {
                f.write_str("; redirects are not followed, so check the endpoint and the region")
            }
            _ => Ok(()),
        }
    }
}
