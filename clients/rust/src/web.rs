//! HTTP requests to other servers, such as an identity provider during login. They never carry cluster credentials.
//!
//! Redirects are not followed, and requests are not retried.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::ResponseFuture;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};
use zeroize::Zeroizing;

use crate::connector::Connector;
use crate::request::encode;
use crate::{Error, Response, trust};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// An HTTP client for servers outside the cluster. It requires HTTPS, except to loopback addresses.
#[derive(Clone, Debug)]
pub struct Web {
    connector: Connector,
    proxy_for: fn(&Uri) -> Result<Option<Proxy>, Error>,
    /// The error from loading the system trust store. It is reported only when HTTPS is used.
    roots_error: Option<Error>,
    headers: HeaderMap,
    response_bytes_max: usize,
}

/// An HTTP proxy that opens tunnels with `CONNECT`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Proxy {
    uri: Uri,
    authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Creates a proxy configuration. `uri` must not contain a password, because it appears in
    /// errors. `authorization` is sent as `Proxy-Authorization`.
    pub fn new(uri: Uri, mut authorization: Option<HeaderValue>) -> Self {
        if let Some(value) = &mut authorization {
            value.set_sensitive(true);
        }
        Self { uri, authorization }
    }
}

impl Web {
    /// Creates a client that trusts the CAs in the file `ca`, or else the system trust store.
    pub fn new(ca: Option<&Path>) -> Result<Self, Error> {
        Self::with_identity(ca, None)
    }

    /// Like [`Self::new`], with the files of a client certificate and of its key.
    pub fn with_identity(
        ca: Option<&Path>,
        identity: Option<(&Path, &Path)>,
    ) -> Result<Self, Error> {
        let (roots, roots_error) = match ca {
            Some(path) => {
                (trust::custom_roots(&trust::read_checked(path, files::pem::certificates)?)?, None)
            }
            None => match trust::system_roots() {
                Ok(roots) => (roots, None),
                Err(error) => (RootCertStore::empty(), Some(error)),
            },
        };
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Local(error.to_string()))?
            .with_root_certificates(roots);
        let tls = match identity {
            None => tls.with_no_client_auth(),
            Some((certificate, key)) => {
                let chain = trust::read_checked(certificate, files::pem::certificates)?;
                let key = trust::read_checked(key, files::pem::private_key)?;
                let chain = trust::certificates(&chain, "the client certificate")?;
                tls.with_client_auth_cert(chain, trust::private_key(&key)?)
                    .map_err(|error| trust::client_certificate_error(&error))?
            }
        };
        let connector = Connector { tls: Arc::new(tls), limit: CONNECT_TIMEOUT };
        Ok(Self {
            connector,
            proxy_for: |_| Ok(None),
            roots_error,
            headers: HeaderMap::new(),
            response_bytes_max: RESPONSE_BYTES_MAX,
        })
    }

    /// Adds a header to every request. Its value is treated as a secret.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, mut value: HeaderValue) -> Self {
        value.set_sensitive(true);
        self.headers.insert(name, value);
        self
    }

    /// Sets the largest response that is accepted, instead of 1 MiB.
    #[must_use]
    pub fn with_response_limit(self, response_bytes_max: usize) -> Self {
        Self { response_bytes_max, ..self }
    }

    /// Sets the function that selects a proxy for each HTTPS URL. Plain HTTP is loopback-only and
    /// never uses a proxy.
    #[must_use]
    pub fn with_proxy(self, proxy_for: fn(&Uri) -> Result<Option<Proxy>, Error>) -> Self {
        Self { proxy_for, ..self }
    }

    /// Parses a URL, and rejects it unless it is safe to send secrets to.
    pub fn check(url: &str) -> Result<Uri, Error> {
        let make_error = |reason: &str| Error::Local(format!("{url:?} {reason}"));
        let uri: Uri = url.parse().map_err(|_| make_error("is not a URL"))?;
        let authority = uri.authority().ok_or_else(|| make_error("has no host"))?;
        if authority.as_str().contains('@') || url.contains('#') {
            return Err(make_error("must have no user and no fragment"));
        }
        let host = authority.host().trim_matches(['[', ']']);
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
        match uri.scheme_str() {
            Some("https") => Ok(uri),
            Some("http") if is_loopback => Ok(uri),
            _ => Err(make_error("must be https, or http to a loopback address")),
        }
    }

    /// Encodes fields as `name=value&…`, for a query string or a form body.
    pub fn form(fields: &[(&str, &str)]) -> String {
        let fields = fields.iter().map(|(name, value)| format!("{name}={}", encode(value)));
        fields.collect::<Vec<_>>().join("&")
    }

    /// Sends a `GET` request. A response with any status is `Ok`.
    pub async fn get(&self, url: &str) -> Result<Response, Error> {
        self.exchange(Method::GET, url, Bytes::new()).await
    }

    /// Posts a form. A response with any status is `Ok`.
    pub async fn post(&self, url: &str, fields: &[(&str, &str)]) -> Result<Response, Error> {
        let body = Zeroizing::new(Self::form(fields).into_bytes());
        self.exchange(Method::POST, url, Bytes::from_owner(body)).await
    }

    async fn exchange(&self, method: Method, url: &str, body: Bytes) -> Result<Response, Error> {
        let uri = Self::check(url)?;
        if let (Some("https"), Some(error)) = (uri.scheme_str(), &self.roots_error) {
            return Err(error.clone());
        }
        let proxy = if uri.scheme_str() == Some("https") { (self.proxy_for)(&uri)? } else { None };
        let route = proxy.as_ref().map_or_default(|it| format!(" through the proxy {}", it.uri));
        let failed = |reason: String| Error::Local(format!("{url}{route}: {reason}"));
        let mut request = http::Request::builder().uri(uri).header(ACCEPT, "application/json");
        if method == Method::POST {
            request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        }
        let request = self.headers.iter().fold(request, |it, (name, value)| it.header(name, value));
        let request = request.method(method).body(Full::new(body));
        let request = request.map_err(|error| failed(error.to_string()))?;
        let exchange = async {
            let response =
                self.send(request, proxy).await.map_err(|error| failed(cause(&error)))?;
            let (head, body) = response.into_parts();
            let body = Limited::new(body, self.response_bytes_max).collect().await;
            let body = body.map_err(|error| failed(error.to_string()))?.to_bytes();
            let status = head.status;
            let headers = head.headers;
            Ok(Response { status, headers, body, address: url.to_owned() })
        };
        let timeout_error = |_| Err(failed(format!("no answer within {TIMEOUT:?}")));
        tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(timeout_error)
    }

    fn send(&self, request: http::Request<Full<Bytes>>, proxy: Option<Proxy>) -> ResponseFuture {
        let mut http = hyper_util::client::legacy::Client::builder(TokioExecutor::new());
        // Disable connection reuse. The OAuth device flow polls every few seconds, which is about
        // when servers close idle connections, so a reused connection could fail mid-request.
        http.pool_max_idle_per_host(0);
        let Some(Proxy { uri, authorization }) = proxy else {
            return http.build(self.connector.clone()).request(request);
        };
        let mut tunnel = Tunnel::new(uri, self.connector.clone());
        if let Some(authorization) = authorization {
            tunnel = tunnel.with_auth(authorization);
        }
        http.build(HttpsConnector::from((tunnel, Arc::clone(&self.connector.tls)))).request(request)
    }
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_allowed_only_to_loopback() {
        for good in
            ["https://id.example/a?b", "http://127.0.0.1:1", "http://[::1]/", "http://localhost"]
        {
            assert!(Web::check(good).is_ok(), "{good}");
        }
        let bad = [
            "http://id.example",
            "http://localhost.example",
            "http://127.0.0.1@id.example",
            "file:///a",
            "--help",
            "https://id.example/#a",
        ];
        for bad in bad {
            assert!(Web::check(bad).is_err(), "{bad}");
        }
    }
}
