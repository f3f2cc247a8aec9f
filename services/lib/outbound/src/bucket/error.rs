//! Why a bucket cannot be used.

use crate::aws::credentials::CredentialsError;
use crate::aws::error::RequestError;
use crate::error::DestinationError;

/// Why a bucket cannot be used. No message contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    #[error("a bucket must be given as s3://BUCKET or s3://BUCKET/PREFIX")]
    Url,
    #[error("{name} {cause}")]
    InvalidSetting { name: &'static str, cause: DestinationError },
    #[error(
        "the bucket needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         AWS_SHARED_CREDENTIALS_FILE, or AWS_PROFILE, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE"
    )]
    NoCredentials,
    #[error("the credentials for the bucket are incomplete: set {0}")]
    MissingVariable(&'static str),
    #[error("AWS_ACCESS_KEY_ID and AWS_SESSION_TOKEN must be ASCII, without spaces")]
    InvalidKeys,
    #[error("HTTPS_PROXY must be `http://host:port`, without a user or a password")]
    InvalidProxy,
    #[error("a read from a bucket must be of 1 byte to 16 MiB")]
    InvalidRange,
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error("{operation} at {endpoint} failed: {cause}")]
    Request { operation: &'static str, endpoint: String, cause: Box<RequestError> },
}

impl BucketError {
    /// The failure of a request to the bucket or to STS, if one was attempted.
    pub(super) fn request_error(&self) -> Option<&RequestError> {
        if let Self::Request { cause, .. }
        | Self::Credentials(CredentialsError::Exchange { cause, .. }) = self
        {
            return Some(cause);
        }
        None
    }
}
