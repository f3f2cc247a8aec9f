//! The URL of a sink, a witness, an issuer or a collector. Each request has its own connection.

use std::io;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, DATE, RETRY_AFTER};
use http::{HeaderMap, Method, Response, Uri};

use crate::endpoint::Endpoint;
use crate::error::{DestinationError, SendError};
use crate::http_client::{HttpClient, Limits};
use crate::proxy::Proxy;
use crate::remote::{ATTEMPT_TIMEOUT, AllowedHosts, RemoteEndpoint, within};
use crate::tls::ClientCertificate;

/// An HTTP or HTTPS URL that the node's configuration allows it to connect to.
#[derive(Clone, Debug)]
pub struct Url {
    pub(crate) remote: RemoteEndpoint,
    /// The scheme and the authority.
    origin: Endpoint,
    pub(crate) path: String,
    /// The query string including the leading `?`, or empty.
    query: String,
}

impl Url {
    /// Parses a URL and checks its host against `hosts`. For HTTPS, the PEM certificates in `ca`
    /// replace the system trust store.
    pub fn parse(
        text: &str,
        ca: Option<&str>,
        hosts: &AllowedHosts,
    ) -> Result<Self, DestinationError> {
        let uri: Uri = text.parse().map_err(|_| DestinationError::Url)?;
        let authority = uri.authority().ok_or(DestinationError::Url)?.to_string();
        let (host, port) = AllowedHosts::parse_entry(&authority).ok_or(DestinationError::Url)?;
        let remote = match uri.scheme_str() {
            Some("https") => RemoteEndpoint::new(host, port.unwrap_or(443), hosts)?.with_tls(ca)?,
            Some("http") => RemoteEndpoint::new(host, port.unwrap_or(80), hosts)?,
            _ => return Err(DestinationError::Url),
        };
        let query = uri.query().map_or_default(|query| format!("?{query}"));
        let is_https = uri.scheme_str() == Some("https");
        let origin = Endpoint { is_https, authority, path: String::new() };
        Ok(Self { remote, origin, path: uri.path().to_owned(), query })
    }

    /// Fails unless the URL uses TLS or loopback, which keeps the traffic confidential.
    pub fn require_confidential(self) -> Result<Self, DestinationError> {
        if self.remote.is_confidential() { Ok(self) } else { Err(DestinationError::InsecureHttp) }
    }

    /// Connects through `proxy`, unless the host is exempt from it.
    #[must_use]
    pub fn with_proxy(self, proxy: Option<&Proxy>) -> Self {
        Self { remote: self.remote.with_proxy(proxy), ..self }
    }

    /// Presents this client certificate if the server requests one.
    #[must_use]
    pub fn with_client_certificate(self, certificate: Option<&ClientCertificate>) -> Self {
        Self { remote: self.remote.with_client_certificate(certificate), ..self }
    }

    /// The words of the path and query, longest first. A receiver that echoes a credential may have
    /// encoded the punctuation in another way, but not the letters and digits.
    pub(crate) fn secret_parts(&self) -> Vec<String> {
        let target = format!("{}{}", self.path, self.query);
        let decoded = percent_encoding::percent_decode_str(&target).decode_utf8_lossy();
        let words = decoded.split(|letter: char| !letter.is_ascii_alphanumeric());
        let mut words: Vec<_> = words.filter(|word| word.len() >= 3).map(str::to_owned).collect();
        words.sort_by_key(|word| std::cmp::Reverse(word.len()));
        words
    }

    /// The lowercase host, without a port or IPv6 brackets.
    pub fn host(&self) -> &str {
        &self.remote.host
    }

    /// Starts building a POST request.
    pub(crate) fn post_builder(&self, path: &str, media_type: &str) -> http::request::Builder {
        self.request_builder(Method::POST, path).header(CONTENT_TYPE, media_type)
    }

    pub(crate) fn request_builder(&self, method: Method, path: &str) -> http::request::Builder {
        self.origin.request(method, &format!("{path}{}", self.query)).header(CONNECTION, "close")
    }

    /// Sends the request. An oversized or truncated response is returned with its status and an
    /// empty body.
    pub(crate) async fn post(
        &self,
        head: http::request::Builder,
        body: String,
    ) -> Result<Response<Bytes>, SendError> {
        Ok(self.exchange(head, body).await?.map(Result::unwrap_or_default))
    }

    /// Sends the request. The response contains either the body or the error from reading it.
    pub(crate) async fn exchange(
        &self,
        head: http::request::Builder,
        body: String,
    ) -> Result<Response<Result<Bytes, SendError>>, SendError> {
        let request = head.body(Bytes::from(body)).map_err(io::Error::other)?;
        let client = HttpClient::for_remote(self.remote.clone());
        within(ATTEMPT_TIMEOUT, client.exchange(request, Limits::default())).await?
    }
}

/// Returns the body of a 2xx response, or an error for any other status.
pub(crate) fn success_body<B>(response: Response<B>) -> Result<B, SendError> {
    if response.status().is_success() {
        return Ok(response.into_body());
    }
    Err(SendError::Refused {
        status: response.status().as_u16(),
        retry_after: retry_after(response.headers()),
    })
}

/// Parses the `Retry-After` header, which holds either seconds or a date (RFC 9110, section
/// 10.2.3). A date is measured against the response's `Date` header, if there is one.
#[expect(clippy::disallowed_methods, reason = "the time only paces retries")]
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get::<http::HeaderName>(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    match text(RETRY_AFTER)?.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => {
            date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or_else(SystemTime::now)).ok()
        }
    }
}
