//! Entry points for the fuzz targets. Each returns whether a parser accepted the input.

use bytes::Bytes;

use crate::aws::error::Rejection;
use crate::aws::{credentials_file, web_identity};
use crate::bucket::listing::parse_page;

/// Parses an AWS credentials file.
pub fn aws_credentials(bytes: &[u8]) -> bool {
    credentials_file::parse(bytes, None).is_ok()
}

/// Parses a response of S3 or STS: an error, a list of the folder `kms`, or credentials.
pub fn aws_response(bytes: &[u8]) -> bool {
    let rejection = Rejection::parse(&http::Response::new(Bytes::copy_from_slice(bytes)), None);
    assert!(!rejection.to_string().contains(char::is_control));
    !rejection.code.is_empty()
        || parse_page(bytes, "kms/").is_some()
        || web_identity::parse(bytes).is_some()
}
