//! Which bucket to use, and how to reach it.

use std::path::PathBuf;
use std::str::FromStr;

use super::encryption::ServerSideEncryption;
use crate::aws::Region;
use crate::aws::credentials::CredentialsSource;
use crate::aws::endpoints::{EndpointVariant, Service, is_aws};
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
    /// Applies only without `endpoint`.
    pub variant: EndpointVariant,
    /// Without it, the bucket's default applies.
    pub encryption: Option<ServerSideEncryption>,
    /// The CAs to trust instead of the system's, also when a token is exchanged.
    pub ca_file: Option<PathBuf>,
    pub credentials: CredentialsSource,
    pub proxy: Option<Proxy>,
    /// The proxy for exchanging a token.
    pub auth_proxy: Option<Proxy>,
}

impl BucketConfig {
    /// Returns the server, and the bucket's path on it, which is empty if the host names the bucket.
    pub(super) fn address(&self) -> (Endpoint, String) {
        let name = &self.bucket.0;
        // AWS's wildcard certificate covers one DNS label, so it excludes a name with dots.
        let is_label = name.len() <= 63
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let default = || self.region.endpoint(Service::S3, self.variant);
        let mut endpoint = self.endpoint.clone().unwrap_or_else(default);
        if is_label && (self.endpoint.is_none() || requires_bucket_in_host(&endpoint)) {
            endpoint.authority = format!("{name}.{}", endpoint.authority);
            return (endpoint, String::new());
        }
        (endpoint, format!("/{name}"))
    }
}

/// Other endpoints take the bucket in the path, so that requests go to exactly the configured host,
/// which may be the only one that a firewall or a VPC endpoint's certificate allows.
fn requires_bucket_in_host(endpoint: &Endpoint) -> bool {
    let service = endpoint.authority.split('.').next();
    is_aws(endpoint) && matches!(service, Some("s3-fips" | "s3-accelerate"))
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
