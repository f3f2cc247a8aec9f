//! What the clients of all AWS services share: credentials, signatures, endpoints and errors.

pub(crate) mod credentials;
pub(crate) mod credentials_file;
pub(crate) mod endpoints;
pub(crate) mod error;
pub(crate) mod signature;
pub(crate) mod web_identity;
pub(crate) mod xml;

use std::str::FromStr;
use std::time::SystemTime;

use crate::error::DestinationError;

/// The name of a region. The default is `us-east-1`, which servers without regions expect.
#[derive(Clone, Debug, PartialEq)]
pub struct Region(String);

impl Region {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Region {
    fn default() -> Self {
        Self("us-east-1".to_owned())
    }
}

impl FromStr for Region {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let is_valid = (1..=63).contains(&text.len()) && text.bytes().all(is_plain);
        is_valid.then(|| Self(text.to_owned())).ok_or(DestinationError::Region)
    }
}

#[expect(clippy::disallowed_methods, reason = "AWS compares the time with its own clock")]
pub(crate) fn now() -> SystemTime {
    SystemTime::now()
}
