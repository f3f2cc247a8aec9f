//! The URL of a service that the node's own configuration names.

use std::fmt;
use std::str::FromStr;

use http::header::{HOST, USER_AGENT};
use http::{Method, Request};

use crate::error::DestinationError;
use crate::remote::AllowedHosts;
use crate::url::Url;

/// An HTTP or HTTPS URL without a user or a query. Unlike a [`Url`], it is parsed without loading
/// the trusted CAs, which may be missing when the node starts.
#[derive(Clone, Debug, PartialEq)]
pub struct Endpoint {
    pub(crate) is_https: bool,
    /// The host and the optional port.
    pub(crate) authority: String,
    /// Empty, or a path without a trailing slash.
    pub(crate) path: String,
}

impl Endpoint {
    pub(crate) fn https(host: &str) -> Self {
        Self { is_https: true, authority: host.to_owned(), path: String::new() }
    }

    /// Fails unless the endpoint uses TLS or loopback, which keeps the traffic confidential.
    pub fn require_confidential(self) -> Result<Self, DestinationError> {
        if !self.is_https {
            self.url(None)?.require_confidential()?;
        }
        Ok(self)
    }

    /// Starts building a request. `target` is an encoded path and query below the endpoint.
    pub(crate) fn request(&self, method: Method, target: &str) -> http::request::Builder {
        Request::builder()
            .method(method)
            .uri(format!("{self}{target}"))
            .header(HOST, &self.authority)
            .header(USER_AGENT, concat!("strongroom/", env!("CARGO_PKG_VERSION")))
    }

    pub(crate) fn url(&self, ca: Option<&str>) -> Result<Url, DestinationError> {
        Url::parse(&self.to_string(), ca, &AllowedHosts::default())
    }
}

impl FromStr for Endpoint {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, DestinationError> {
        let (scheme, rest) = text.split_once("://").ok_or(DestinationError::Url)?;
        if !matches!(scheme, "http" | "https") || rest.contains(['?', '#']) {
            return Err(DestinationError::Url);
        }
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let plain = Self {
            is_https: false,
            authority: authority.to_ascii_lowercase(),
            path: path.trim_end_matches('/').to_owned(),
        };
        plain.url(None)?;
        Ok(Self { is_https: scheme == "https", ..plain })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority, self.path)
    }
}
