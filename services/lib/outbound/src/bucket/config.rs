//! Which bucket to use, and how to reach it.

use std::path::PathBuf;
use std::str::FromStr;

use crate::aws::Region;
use crate::aws::credentials::CredentialsSource;
use crate::endpoint::Endpoint;
use crate::error::DestinationError;
use crate::proxy::Proxy;

/// Half of S3's limit for a key, which leaves room for the names below the prefix.
const PREFIX_BYTES_MAX: usize = 512;

/// The settings of a [`Bucket`](super::Bucket).
#[derive(Clone, Debug, PartialEq)]
pub struct BucketConfig {
    pub bucket: BucketName,
    pub prefix: Prefix,
    pub region: Region,
    /// The default is AWS's S3 in `region`.
    pub endpoint: Option<Endpoint>,
    /// The CAs to trust instead of the system's, also when a token is exchanged.
    pub ca_file: Option<PathBuf>,
    pub credentials: CredentialsSource,
    pub proxy: Option<Proxy>,
}

impl BucketConfig {
    /// Returns the server, and the bucket's path on it, which is empty if the host names the bucket.
    pub(super) fn address(&self) -> (Endpoint, String) {
        let name = &self.bucket.0;
        // AWS's wildcard certificate covers one DNS label, so it excludes a name with dots.
        let is_label = name.len() <= 63
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        match &self.endpoint {
            None if is_label => (self.region.endpoint(&format!("{name}.s3")), String::new()),
            None => (self.region.endpoint("s3"), format!("/{name}")),
            Some(endpoint) => (endpoint.clone(), format!("/{name}")),
        }
    }
}

/// The name of a bucket. Old buckets and other servers allow more names than AWS does today.
#[derive(Clone, Debug, PartialEq)]
pub struct BucketName(pub(super) String);

impl FromStr for BucketName {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let is_valid = text.len() <= 255
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        is_valid.then(|| Self(text.to_owned())).ok_or(DestinationError::BucketName)
    }
}

/// A folder in a bucket. It is empty or ends with a slash, so `a`, `/a` and `a/` are the same.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Prefix(pub(super) String);

impl FromStr for Prefix {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let path = text.trim_matches('/');
        if path.is_empty() {
            return Ok(Self::default());
        }
        // Some servers normalize a path, and would then not list an object under its given name.
        let is_valid = path.len() <= PREFIX_BYTES_MAX
            && !path.contains(|character: char| character.is_control() || character == '\\')
            && path.split('/').all(|segment| !matches!(segment, "" | "." | ".."));
        is_valid.then(|| Self(format!("{path}/"))).ok_or(DestinationError::Prefix)
    }
}
